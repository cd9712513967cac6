package patches

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

// monthOnly matches a date without a day.
var monthOnly = regexp.MustCompile(`^\s*(\d{4}[-/]\d\d?|(\d\d?/|[A-Za-z]+ )\d{4})\s*$`)

// endOfLastDay reads --until, and returns the last second of that day on this computer's clock. A duration of days
// counts from now on, because an acceptance cannot end in the past.
func endOfLastDay(until string, now time.Time) (end time.Time, warning string, err error) {
	zone := time.UTC
	if !strings.HasSuffix(until, " UTC") {
		if zone, err = cli.Zone(); err != nil {
			return end, "", err
		}
	}
	var at time.Time
	if d, errDuration := api.ParseDuration(strings.TrimPrefix(until, "+")); errDuration == nil && d >= cli.Day {
		at = now.In(zone).AddDate(0, 0, int(d/cli.Day)).Add(d % cli.Day)
	} else if at, err = api.ParseTimeIn(until, now, zone); err != nil {
		return end, "", err
	}
	year, month, day := at.In(zone).Date()
	date := time.Date(year, month, day, 0, 0, 0, 0, time.UTC)
	if monthOnly.MatchString(until) {
		warning = fmt.Sprintf("--until %s names no day, so the exception ends on the first day of that month. To include the whole month, repeat the command with --until %s", until, date.AddDate(0, 1, -1).Format(time.DateOnly))
	}
	next, err := api.ParseTimeIn(date.AddDate(0, 0, 1).Format(time.DateOnly), now, zone) // a day need not have 24 hours
	return next.Add(-time.Second), warning, err
}

// monthOf converts --month to the form of the API. The name of a month means the last one that has begun. The
// node refuses text that monthOf does not understand, and names the form.
func monthOf(typed string, now time.Time) string {
	const layout = "2006-01"
	year, month, _ := now.UTC().Date()
	before := func(months int) time.Time { return time.Date(year, month-time.Month(months), 1, 0, 0, 0, 0, time.UTC) }
	name := strings.TrimSuffix(strings.ToLower(strings.TrimSpace(typed)), " month")
	switch name {
	case "", "this", "current":
		return before(0).Format(layout)
	case "last", "previous":
		return before(1).Format(layout)
	}
	for n := range 12 {
		if len(name) >= 3 && strings.HasPrefix(strings.ToLower(before(n).Month().String()), name) {
			return before(n).Format(layout)
		}
	}
	if first, err := api.ParseTime(typed, now); err == nil && monthOnly.MatchString(typed) {
		return first.Format(layout)
	}
	return typed
}
