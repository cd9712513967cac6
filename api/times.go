package api

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const day = 24 * time.Hour

var durationUnits = map[string]time.Duration{
	"ms": time.Millisecond,
	"s":  time.Second, "sec": time.Second, "secs": time.Second, "second": time.Second, "seconds": time.Second,
	"m": time.Minute, "min": time.Minute, "mins": time.Minute, "minute": time.Minute, "minutes": time.Minute,
	"h": time.Hour, "hr": time.Hour, "hrs": time.Hour, "hour": time.Hour, "hours": time.Hour,
	"d": day, "day": day, "days": day,
	"w": 7 * day, "wk": 7 * day, "week": 7 * day, "weeks": 7 * day,
	"mo": 30 * day, "month": 30 * day, "months": 30 * day,
	"y": 365 * day, "yr": 365 * day, "year": 365 * day, "years": 365 * day,
}

var (
	durationPart  = regexp.MustCompile(`^(\d+(?:[.,]\d+)?) *([A-Za-z]*),? *(?:and +)?`)
	clockDuration = regexp.MustCompile(`^(\d+):([0-5]\d)$`)
)

// ParseDuration reads a duration as people write it: "90s", "1h30m", "1d12h", "2w", "1,5h" or "3 days".
// A day has 24 hours, a month 30 days and a year 365.
func ParseDuration(s string) (time.Duration, error) {
	rest := strings.TrimSpace(s)
	if d, err := time.ParseDuration(rest); err == nil {
		return d, nil
	}
	if m := clockDuration.FindStringSubmatch(rest); m != nil {
		return 0, ambiguous("duration", s, m[1]+"h"+m[2]+"m", m[1]+"m"+m[2]+"s")
	}
	var sum float64
	for part := durationPart.FindStringSubmatch(rest); part != nil; part = durationPart.FindStringSubmatch(rest) {
		number, unit := part[1], durationUnits[strings.ToLower(part[2])]
		if err := checkComma("duration", s, number); err != nil {
			return 0, err
		}
		n, _ := strconv.ParseFloat(plainNumber(number), 64) // a number that is too large becomes infinity
		switch {
		case part[2] == "M":
			return 0, ambiguous("duration", s, number+"m for minutes", fmt.Sprintf("%gd for months", 30*n))
		case number == strings.TrimSpace(s):
			return 0, fmt.Errorf("duration %.40q has no unit: write %.40[2]ss, %.40[2]sm, %.40[2]sh or %.40[2]sd", s, number)
		case number == rest:
			return 0, ambiguous("duration", s, s+"s for seconds", s+"m for minutes")
		}
		if sum += n * float64(unit); unit == 0 || sum >= math.MaxInt64 {
			break
		}
		if rest = rest[len(part[0]):]; rest == "" {
			return time.Duration(math.Round(sum)), nil
		}
	}
	return 0, fmt.Errorf("duration %.40q: want a number with s, m, h, d or w, such as 30s, 12h or 3d", s)
}

var (
	timeLayouts = []string{
		time.RFC3339, "2006-01-02T15:04:05Z0700", "2006-01-02T15:04:05",
		"2006-01-02T15:04Z07:00", "2006-01-02T15:04Z0700", "2006-01-02T15:04",
		time.DateOnly, "2006-01",
	}
	// recentTime matches an optional "today", "yesterday" or "tomorrow", then an optional time of day with its zone.
	recentTime = regexp.MustCompile(`(?i)^(today|yesterday|tomorrow|) *(\d\d?:.*|)$`)
	// dateAndClock captures a date, and the time of day that may follow it.
	dateAndClock = regexp.MustCompile(`^(.*?)(?:,? +(\d\d?:.*))?$`)
	// dayOrdinal captures the number of "31st", and of "31." before the name of a month.
	dayOrdinal = regexp.MustCompile(`\b(\d\d?)(?:(?:st|nd|rd|th)\b|\.( ))`)

	// dateLayouts are the other forms of dates and months. With points, the day comes first wherever people write them.
	dateLayouts = []string{
		"2006-1-2", "2006/1/2", "2006.1.2", "2.1.2006", "1/2/2006", "2/1/2006",
		"2 January 2006", "2 Jan 2006", "January 2 2006", "Jan 2 2006",
		"2006-1", "2006/1", "1/2006", "January 2006", "Jan 2006",
	}
)

// isoDate rewrites the date with which text begins as 2006-01-02. It returns other text unchanged.
func isoDate(text string) (string, error) {
	m := dateAndClock.FindStringSubmatch(text)
	if m == nil {
		return text, nil
	}
	date, found := dayOrdinal.ReplaceAllString(strings.ReplaceAll(m[1], ", ", " "), "$1$2"), ""
	for _, layout := range dateLayouts {
		t, err := time.Parse(layout, date)
		if err != nil {
			continue
		}
		iso := strings.TrimSpace(t.Format(time.DateOnly) + " " + m[2])
		if found != "" && found != iso {
			return "", ambiguous("date", text, found, iso)
		}
		found = iso
	}
	return cmp.Or(found, text), nil
}

// ParseTime reads a point in time: "2026-03-01T12:00:00+01:00", "2026-03-01 12:00", "2026-03-01",
// "1 March 2026", "1.3.2026", "now", "08:00" (today), "yesterday 22:00", "in 3 days", or a duration
// before now, such as "3d", "-3d" or "2h ago". A time without a zone is in UTC, as in a Window. The result is in UTC, and errors have
// CodeInvalid.
func ParseTime(s string, now time.Time) (time.Time, error) { return ParseTimeIn(s, now, time.UTC) }

// ParseTimeIn is ParseTime for a person whose clock and calendar are those of a zone. It refuses a time of day that
// a change of the clocks repeats.
func ParseTimeIn(s string, now time.Time, zone *time.Location) (time.Time, error) {
	text, now := strings.TrimSpace(s), now.UTC()
	if strings.EqualFold(text, "now") {
		return now, nil
	}
	if d, err := ParseDuration(strings.TrimSuffix(strings.TrimPrefix(text, "-"), " ago")); err == nil {
		return now.Add(-d), nil
	}
	if ahead, ok := strings.CutPrefix(text, "in "); ok {
		if d, err := ParseDuration(ahead); err == nil {
			return now.Add(d), nil
		}
	}
	if rest, ok := strings.CutSuffix(text, " UTC"); ok {
		text, zone = rest, time.UTC
	}
	if m := recentTime.FindStringSubmatch(text); m != nil && text != "" {
		year, month, today := now.In(zone).Date()
		today += map[string]int{"yesterday": -1, "tomorrow": 1}[strings.ToLower(m[1])]
		text = strings.TrimSpace(time.Date(year, month, today, 0, 0, 0, 0, time.UTC).Format(time.DateOnly) + " " + m[2])
	}
	text, err := isoDate(text)
	if err != nil {
		return time.Time{}, Errorf(CodeInvalid, "%v", err)
	}
	text = strings.Replace(text, " ", "T", 1)
	text = strings.NewReplacer(" +", "+", " -", "-").Replace(text)
	for _, layout := range timeLayouts {
		t, err := time.Parse(layout, text)
		if err != nil {
			continue
		}
		if strings.Contains(layout, "Z07") {
			return t.UTC(), nil
		}
		first, last := whenClockShows(t, zone)
		if !first.Equal(last) && strings.Contains(layout, "15:04") {
			return time.Time{}, Errorf(CodeInvalid, "%v", ambiguous("time", s, first.Format(time.RFC3339), last.Format(time.RFC3339)))
		}
		return first.UTC(), nil
	}
	return time.Time{}, Errorf(CodeInvalid, "%.40q is neither a time nor a duration", s).
		WithHint(`write 12h, 3d, yesterday, 2026-03-01 or "2026-03-01 12:00"; a zone is UTC or an offset, as in "2026-03-01 12:00 +01:00"`)
}

// whenClockShows returns when the clocks of a zone first and last show what wall shows in UTC. A time that they skip
// counts as if they had not changed yet. time.Date promises neither, and can put a skipped midnight into the day before.
func whenClockShows(wall time.Time, zone *time.Location) (first, last time.Time) {
	byOffsetAt := func(near time.Time) (t time.Time, shown bool) {
		_, assumed := near.In(zone).Zone()
		t = wall.Add(-time.Duration(assumed) * time.Second).In(zone)
		_, actual := t.Zone()
		return t, actual == assumed
	}
	first, shownBefore := byOffsetAt(wall.Add(-day))
	last, shownAfter := byOffsetAt(wall.Add(day))
	switch {
	case !shownAfter:
		return first, first
	case !shownBefore:
		return last, last
	}
	return first, last
}
