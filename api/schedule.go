package api

import (
	"fmt"
	"regexp"
	"strings"
	"time"
)

// Schedule is a pair of bandwidth caps that depends on the hour of the week. Its
// text form is
//
//	mon-fri 08:00-18:00 Europe/Berlin down=2mbit up=1mbit; daily 00:00-24:00 down=8mbit
//
// The zero value has no caps.
type Schedule struct {
	hours []hours
	text  string
}

// hours are the caps in one window.
type hours struct {
	window   Window
	down, up Rate
}

// ParseSchedule parses the text form of a Schedule.
func ParseSchedule(text string) (Schedule, error) {
	s := Schedule{text: strings.TrimSpace(text)}
	if s.text == "" {
		return s, nil
	}
	for part := range strings.SplitSeq(s.text, ";") {
		h, err := parseHours(part)
		if err != nil {
			return Schedule{}, err
		}
		if s.hours = append(s.hours, h); len(s.hours) > MaxWindows {
			return Schedule{}, fmt.Errorf("a schedule has at most %d parts", MaxWindows)
		}
	}
	return s, nil
}

// String returns the hours in the form that parseHours reads.
func (h hours) String() string { return fmt.Sprintf("%s down=%s up=%s", h.window, h.down, h.up) }

// spacedRate matches a rate with a space before its unit, as in "down=1 MB/s".
var spacedRate = regexp.MustCompile(`(?i)(=[\d.,]+) +([kmg]i?b)`)

// splitHours separates the words of a window from those of the form KEY=RATE.
func splitHours(part string) (window, rates []string) {
	for f := range strings.FieldsSeq(spacedRate.ReplaceAllString(part, "$1$2")) {
		if strings.Contains(f, "=") {
			rates = append(rates, f)
		} else {
			window = append(window, f)
		}
	}
	return window, rates
}

func parseHours(part string) (h hours, err error) {
	window, rates := splitHours(part)
	for _, f := range rates {
		key, value, _ := strings.Cut(f, "=")
		rate, err := ParseRate(value)
		if err != nil {
			return h, err
		}
		switch key {
		case "down":
			h.down = rate
		case "up":
			h.up = rate
		default:
			return h, fmt.Errorf("%.100q is not understood: use down=RATE or up=RATE", f)
		}
	}
	if len(rates) == 0 {
		return h, fmt.Errorf("%.100q names no rate: add down=RATE or up=RATE", part)
	}
	h.window, err = ParseWindow(strings.Join(window, " "))
	if w := h.window; err == nil && (w.Date != "" || w.After != 0 || w.Zone == ZoneLocal) { // an agent that awaits its update would have no limit
		err = Errorf(CodeInvalid, "a schedule cannot have a date, days after a monthly day, or the zone local").WithHint("name days of the week and a zone")
	}
	return h, err
}

// At returns the caps at a moment. The first matching window applies. Outside of
// all windows, and in a direction for which the window has no cap, the rate is
// unlimited.
func (s Schedule) At(now time.Time) (down, up Rate) {
	for _, h := range s.hours {
		if h.window.Open(now) {
			return h.down, h.up
		}
	}
	return Unlimited, Unlimited
}

// String returns the text form.
func (s Schedule) String() string { return s.text }
