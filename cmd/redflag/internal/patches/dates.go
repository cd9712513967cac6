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

// endsWithZone captures what comes before UTC, or before the offset of a time of day.
var endsWithZone = regexp.MustCompile(`^(?:(.*) UTC|(.*\d:\d\d[\d.]*) ?(?:Z|[+-]\d\d:?\d\d))$`)

// zoneOfDay returns the zone that a time names, or else this computer's, or else UTC.
func zoneOfDay(typed string, at, now time.Time) *time.Location {
	if m := endsWithZone.FindStringSubmatch(typed); m != nil {
		wall, _ := api.ParseTime(m[1]+m[2], now) // it is valid with its zone
		return time.FixedZone("", int(wall.Sub(at).Seconds()))
	}
	if zone, err := cli.Zone(); err == nil {
		return zone
	}
	return time.UTC // only for a duration: cli.ParseTime has refused a date
}

// endOfLastDay reads --until, and returns the last second of that day. A duration of days counts from now on, because
// an acceptance cannot end in the past.
func endOfLastDay(until string, now time.Time) (end time.Time, warning string, err error) {
	var at time.Time
	if d, errDuration := api.ParseDuration(strings.TrimPrefix(until, "+")); errDuration == nil && d >= cli.Day {
		at = now.In(zoneOfDay(until, now, now)).AddDate(0, 0, int(d/cli.Day)).Add(d % cli.Day)
	} else if at, err = cli.ParseTime(until, now); err != nil {
		return end, "", err
	}
	zone := zoneOfDay(until, at, now)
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
