package api

import (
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
	"w": 7 * day, "week": 7 * day, "weeks": 7 * day,
}

var durationPart = regexp.MustCompile(`^(\d+(?:\.\d+)?) *([A-Za-z]*) *`)

// ParseDuration reads a duration as people write it: "90s", "1h30m", "1d12h", "2w" or "3 days".
// A day has 24 hours.
func ParseDuration(s string) (time.Duration, error) {
	rest := strings.TrimSpace(s)
	if d, err := time.ParseDuration(rest); err == nil {
		return d, nil
	}
	var sum float64
	for part := durationPart.FindStringSubmatch(rest); part != nil; part = durationPart.FindStringSubmatch(rest) {
		number, unit := part[1], durationUnits[strings.ToLower(part[2])]
		n, _ := strconv.ParseFloat(number, 64) // too large a number is infinite
		switch {
		case part[2] == "M":
			return 0, ambiguous("duration", s, number+"m for minutes", fmt.Sprintf("%gd for months", 30*n))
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
		time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly,
	}
	slashedDate = regexp.MustCompile(`^(0?[1-9]|1[0-2])/(0?[1-9]|1[0-2])/(\d{4})$`)
)

// ParseTime reads a point in time: "2026-03-01T12:00:00+01:00", "2026-03-01 12:00", "2026-03-01",
// "now", "today", "yesterday", or a duration before now, such as "3d" or "2h ago". Without a zone
// a time is in UTC, as in a Window. The result is in UTC, and errors have CodeInvalid.
func ParseTime(s string, now time.Time) (time.Time, error) {
	text, now := strings.TrimSpace(s), now.UTC()
	switch strings.ToLower(text) {
	case "now":
		return now, nil
	case "today":
		return now.Truncate(day), nil
	case "yesterday":
		return now.Truncate(day).Add(-day), nil
	}
	if d, err := ParseDuration(strings.TrimSuffix(text, " ago")); err == nil {
		return now.Add(-d), nil
	}
	for _, layout := range timeLayouts {
		if t, err := time.Parse(layout, strings.Replace(strings.TrimSuffix(text, " UTC"), " ", "T", 1)); err == nil {
			return t.UTC(), nil
		}
	}
	if m := slashedDate.FindStringSubmatch(text); m != nil && m[1] != m[2] {
		const date = "%s-%02s-%02s"
		return time.Time{}, Errorf(CodeInvalid, "%v", ambiguous("date", s, fmt.Sprintf(date, m[3], m[1], m[2]), fmt.Sprintf(date, m[3], m[2], m[1])))
	}
	return time.Time{}, Errorf(CodeInvalid, "%.40q is neither a time nor a duration", s).
		WithHint(`write 12h, 3d, yesterday, 2026-03-01 or "2026-03-01 12:00"`)
}
