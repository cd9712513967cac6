package policy

import (
	"strings"
	"time"

	"redflag/api"
)

// occasion is one opening of a policy's window.
type occasion struct {
	date       string // such as 2027-01-12, in the zone of the window
	start, end time.Time
}

// searchDays is how far from today dates are looked for. Only a window on a single date can be further away.
const searchDays = 400

// ParseWhen reads the dates of a policy: a window, or only its days and its zone.
func ParseWhen(text string) (api.Window, error) { return api.ParseWindow(asWindow(text)) }

// WhenWithZone adds a zone to the dates of a policy, if they name none. The result has hours, so that every timer reads it.
func WhenWithZone(text, zone string) string {
	window := asWindow(text)
	if zoned := api.WindowsWithZone(window, zone); zoned != window {
		return zoned
	}
	return text
}

// asWindow gives the whole day to a text that has days and no hours. It returns any other text unchanged.
func asWindow(text string) string {
	const wholeDay = " 00:00-24:00"
	forms := []string{text}
	if strings.TrimSpace(text) != "" {
		forms = append(forms, text+wholeDay)
	}
	if last := strings.LastIndex(text, " "); last > 0 {
		forms = append(forms, text[:last]+wholeDay+text[last:])
	}
	for _, form := range forms {
		if _, err := api.ParseWindow(form); err == nil {
			return form
		}
	}
	return text
}

// occasionOn returns the opening of a valid window on the day that is so many days after that of now.
func occasionOn(w api.Window, now time.Time, days int) (o occasion, ok bool) {
	zone, err := time.LoadLocation(w.Zone)
	if err != nil {
		zone = time.Local // api.ZoneLocal
	}
	year, month, day := now.In(zone).Date()
	at := func(minute int) time.Time { return time.Date(year, month, day+days, 0, minute, 0, 0, zone) }
	o = occasion{date: at(12 * 60).Format(time.DateOnly), start: at(w.From), end: at(w.To)}
	if w.To <= w.From {
		o.end = at(w.To + 24*60)
	}
	w.From, w.To = 0, 24*60 // a change of the clocks can skip the window, but not its day
	return o, w.Open(at(12 * 60))
}

// lastOccasion returns the latest opening that has started. ok is false if there is none.
func lastOccasion(w api.Window, now time.Time) (o occasion, ok bool) {
	for days := 0; days > -searchDays; days-- {
		if o, ok := occasionOn(w, now, days); ok && !o.start.After(now) {
			return o, true
		}
	}
	return occasion{}, false
}

// nextStarts returns when the window opens next, up to n times.
func nextStarts(w api.Window, now time.Time, n int) []time.Time {
	starts := []time.Time{}
	for days := 0; days < searchDays && len(starts) < n; days++ {
		if o, ok := occasionOn(w, now, days); ok && o.start.After(now) {
			starts = append(starts, o.start)
		}
	}
	return starts
}
