package api

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"time"
	_ "time/tzdata" // machines without a time zone database must agree on windows
)

// Window is a weekly, monthly or single period in which machines may be changed. If To is not after
// From, the window runs past midnight and belongs to the day on which it starts.
// Times are wall-clock times of Zone, so that a window is an hour shorter or longer
// on the night of a clock change.
type Window struct {
	Days []int  `json:"days" cbor:"1,keyasint"` // 0 is Sunday
	From int    `json:"from" cbor:"2,keyasint"` // minutes since midnight
	To   int    `json:"to" cbor:"3,keyasint"`   // minutes since midnight, up to 24:00
	Zone string `json:"zone" cbor:"4,keyasint"` // such as Europe/Berlin, or ZoneLocal
	// Week limits the window to the first to fourth of each of its days in a month, or with -1 to the last.
	// 0 means every week.
	Week int `json:"week,omitempty" cbor:"5,keyasint,omitempty"`
	// After moves a monthly window by so many days.
	After int `json:"after,omitempty" cbor:"6,keyasint,omitempty"`
	// Date limits the window to one day, such as 2027-01-09. Days then has the day of the week.
	Date string `json:"date,omitempty" cbor:"7,keyasint,omitempty"`
}

// ZoneLocal stands for each machine's own time zone, in a window or a freeze.
const ZoneLocal = "local"

const (
	maxZone  = 64 // bytes
	maxAfter = 27 // days
)

// loadZone returns a zone by its name. ZoneLocal is that of this process.
func loadZone(name string) (*time.Location, error) {
	if name == ZoneLocal {
		return time.Local, nil
	}
	if zone, ok := zones.Load(name); ok {
		return zone.(*time.Location), nil
	}
	zone, err := time.LoadLocation(name)
	if err != nil || name == "Local" {
		return nil, Errorf(CodeInvalid, "time zone %.64q is not known", name).WithHint("use a name such as Europe/Berlin or UTC, or local for that of each machine")
	}
	if path.Clean(name) == name { // so that their number is bounded
		zones.Store(name, zone)
	}
	return zone, nil
}

// zones has the zones that were loaded, each from a file.
var zones sync.Map

var weekNames = map[int]string{1: "first", 2: "second", 3: "third", 4: "fourth", -1: "last"}

var dayNames = []string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}

// ParseWindows parses windows separated by semicolons. Empty text is no window.
func ParseWindows(s string) ([]Window, error) {
	if strings.TrimSpace(s) == "" {
		return nil, nil
	}
	var out []Window
	for part := range strings.SplitSeq(s, ";") {
		w, err := ParseWindow(part)
		if err != nil {
			return nil, err
		}
		if out = append(out, w); len(out) > MaxWindows {
			return nil, Errorf(CodeInvalid, "there are more than %d windows", MaxWindows)
		}
	}
	return out, nil
}

func badWindow(s string) error {
	return Errorf(CodeInvalid, "window %.100q is not understood", s).
		WithHint(`write times, with days and a zone if needed: 22:00-06:00, "mon-fri 10pm-4am Europe/Berlin", "second tuesday +3 02:00-05:00 local" or "2027-01-09 02:00-05:00"; a semicolon separates windows`)
}

// Validate returns a CodeInvalid error if the window is malformed, or if this
// machine does not know its time zone.
func (w Window) Validate() error {
	if err := w.validateForm(); err != nil {
		return err
	}
	_, err := loadZone(w.Zone)
	return err
}

func (w Window) validateForm() error {
	if len(w.Days) == 0 || len(w.Days) > 7 || w.From < 0 || w.From >= 24*60 || w.To < 0 || w.To > 24*60 {
		return badWindow(w.String())
	}
	for _, d := range w.Days {
		if d < 0 || d > 6 {
			return badWindow(w.String())
		}
	}
	if len(w.Zone) > maxZone || w.Zone == "Local" || (w.Week != 0 && weekNames[w.Week] == "") {
		return badWindow(w.String())
	}
	if w.After < 0 || w.After > maxAfter || (w.After > 0 && w.Week == 0) {
		return badWindow(w.String())
	}
	if date, err := time.Parse(time.DateOnly, w.Date); w.Date != "" && (err != nil || w.Week != 0 || !slices.Equal(w.Days, []int{int(date.Weekday())})) {
		return badWindow(w.String())
	}
	return nil
}

// Open reports whether the window is open at t.
func (w Window) Open(t time.Time) bool {
	zone, err := loadZone(w.Zone)
	return err == nil && w.openAt(t.In(zone))
}

// openAt is Open for a time in the window's zone.
func (w Window) openAt(t time.Time) bool {
	minute := t.Hour()*60 + t.Minute()
	today := time.Date(t.Year(), t.Month(), t.Day(), 0, 0, 0, 0, time.UTC) // so that every day has 24 hours
	if w.From < w.To {
		return minute >= w.From && minute < w.To && w.startsOn(today)
	}
	return (minute >= w.From && w.startsOn(today)) || (minute < w.To && w.startsOn(today.AddDate(0, 0, -1)))
}

// Next returns the first time from t on at which the window is open, or the zero time if it never opens again.
func (w Window) Next(t time.Time) time.Time {
	zone, err := loadZone(w.Zone)
	if err != nil || w.validateForm() != nil {
		return time.Time{}
	}
	const day = 24 * time.Hour
	for { // between two changes of the clocks at a time: a change can skip the window's start, or repeat its end
		local := t.In(zone)
		if w.openAt(local) {
			return t
		}
		_, offset := local.Zone()
		wall := t.UTC().Add(time.Duration(offset) * time.Second)
		start := wall.Truncate(day)
		if date, err := time.Parse(time.DateOnly, w.Date); err == nil {
			start = date
		}
		for start = start.Add(time.Duration(w.From) * time.Minute); !start.After(wall) || !w.openAt(start); start = start.Add(day) {
			if w.Date != "" {
				return time.Time{}
			}
		}
		opens := t.Add(start.Sub(wall))
		_, change := local.ZoneBounds()
		if !change.After(t) || opens.Before(change) {
			return opens
		}
		t = change
	}
}

func (w Window) startsOn(day time.Time) bool {
	if w.Date != "" {
		return day.Format(time.DateOnly) == w.Date
	}
	day = day.AddDate(0, 0, -w.After)
	last := day.AddDate(0, 0, 7).Month() != day.Month()
	return slices.Contains(w.Days, int(day.Weekday())) && (w.Week == 0 || w.Week == (day.Day()+6)/7 || (w.Week == -1 && last))
}

// String returns the window in the form that ParseWindow reads.
func (w Window) String() string {
	var days []string
	for _, d := range w.Days {
		if d >= 0 && d < len(dayNames) {
			days = append(days, dayNames[d])
		}
	}
	when := cmp.Or(w.Date, strings.Join(days, ","))
	if w.Week != 0 {
		when = weekNames[w.Week] + " " + when
	}
	if w.After != 0 {
		when += fmt.Sprintf(" +%d", w.After)
	}
	return fmt.Sprintf("%s %02d:%02d-%02d:%02d %s", when, w.From/60, w.From%60, w.To/60, w.To%60, w.Zone)
}

// MaxWindows is the largest number of windows in a list.
const MaxWindows = 16

// CheckWindows returns a CodeInvalid error if the list or a window is not valid.
func CheckWindows(windows []Window) error { return eachWindow(windows, Window.Validate) }

func eachWindow(windows []Window, check func(Window) error) error {
	if len(windows) > MaxWindows {
		return Errorf(CodeInvalid, "%d windows are too many", len(windows)).WithHint("use %d at most", MaxWindows)
	}
	for _, w := range windows {
		if err := check(w); err != nil {
			return err
		}
	}
	return nil
}

// WindowsOpen reports whether a window is open at t. An empty list is always open.
func WindowsOpen(windows []Window, t time.Time) bool {
	return len(windows) == 0 || slices.ContainsFunc(windows, func(w Window) bool { return w.Open(t) })
}

// FormatWindows returns windows in the form that ParseWindows reads.
func FormatWindows(windows []Window) string {
	texts := make([]string, len(windows))
	for i, w := range windows {
		texts[i] = w.String()
	}
	return strings.Join(texts, "; ")
}
