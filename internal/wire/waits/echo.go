package waits

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"redflag/api"
)

// withoutSummerTime has, for the names of zones that look as if they followed summer time, one that does.
var withoutSummerTime = map[string]string{"EST": "America/New_York", "MST": "America/Denver", "GMT": "Europe/London"}

// signedZone matches the zones whose sign is the opposite of their offset.
var signedZone = regexp.MustCompile(`^Etc/GMT[+-][1-9]`)

// occurrence is the next time at which a window opens or a freeze begins.
type occurrence struct {
	text, zone string
	// next is zero if there is none, and now while it lasts.
	next time.Time
}

// occurrences returns those of windows, and of the windows and freezes in settings. A machine's own zone counts as UTC.
func occurrences(windows []api.Window, s api.Settings, now time.Time) (all []occurrence) {
	ofSettings, _ := s.Windows(api.SettingWindows)
	for _, w := range append(ofSettings, windows...) {
		all = append(all, occurrence{"window " + strings.Replace(w.String(), "sun,mon,tue,wed,thu,fri,sat", "daily", 1), w.Zone, NextOpening(InZone([]api.Window{w}, "UTC"), now)})
	}
	for part := range strings.SplitSeq(s.Get(api.SettingFreeze), ";") {
		if part = strings.TrimSpace(part); part == "" {
			continue
		}
		o := occurrence{text: "freeze " + part, zone: "UTC"}
		if words := strings.Fields(part); !startsWithDigit(words[len(words)-1]) {
			o.zone = words[len(words)-1]
		}
		o.next = nextFrozen(freezesIn(part, "UTC"), strings.Replace(o.zone, api.ZoneLocal, "UTC", 1), now)
		all = append(all, o)
	}
	return all
}

func startsWithDigit(s string) bool { return s[0] >= '0' && s[0] <= '9' }

var firstDay = regexp.MustCompile(`\d{4}-\d\d?-\d\d?`)

func nextFrozen(freeze, zone string, now time.Time) time.Time {
	if s := (api.Settings{Values: map[api.SettingKey]string{api.SettingFreeze: freeze}}); s.Frozen(api.KindInstall, false, now) != "" {
		return now
	}
	if begins, err := time.ParseInLocation("2006-1-2", firstDay.FindString(freeze), location(zone)); err == nil && begins.After(now) {
		return begins
	}
	return time.Time{}
}

func location(zone string) *time.Location {
	if found, err := time.LoadLocation(zone); err == nil {
		return found
	}
	return time.UTC
}

// Echo returns a line for each of some windows, and for each window and freeze in settings, with its next occurrence.
func Echo(windows []api.Window, s api.Settings, now time.Time) (lines []string) {
	for _, o := range occurrences(windows, s, now) {
		when := "next on " + o.next.In(location(o.zone)).Format("Mon 2006-01-02 15:04")
		switch {
		case o.next.IsZero():
			when = "in the past"
		case o.zone == api.ZoneLocal && o.next.Equal(now):
			when = "in force now on a machine in UTC"
		case o.zone == api.ZoneLocal:
			when += " in each machine's zone"
		case o.next.Equal(now):
			when = "in force now"
		default:
			when += " " + o.zone
		}
		lines = append(lines, o.text+", "+when)
	}
	return lines
}

// Warnings says which of them may not mean what their author has meant.
func Warnings(windows []api.Window, s api.Settings, now time.Time) (warnings []string) {
	for _, o := range occurrences(windows, s, now) {
		if o.next.IsZero() {
			warnings = append(warnings, o.text+" is in the past, and never applies again; check its year")
		}
		if other, ok := withoutSummerTime[o.zone]; ok {
			warnings = append(warnings, fmt.Sprintf("%s: %s has no summer time; for the clocks of a place, write a zone such as %s", o.text, o.zone, other))
		}
		if signedZone.MatchString(o.zone) {
			warnings = append(warnings, fmt.Sprintf("%s: %s is UTC%s, and has no summer time", o.text, o.zone, now.In(location(o.zone)).Format("-07:00")))
		}
	}
	return warnings
}
