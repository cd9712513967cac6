package api

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // machines without a time zone database must agree on windows
)

// Window is a weekly or monthly period in which machines may be changed. If To is not after
// From, the window runs past midnight and belongs to the day on which it starts.
// Times are wall-clock times of Zone, so that a window is an hour shorter or longer
// on the night of a clock change.
type Window struct {
	Days []int  `json:"days" cbor:"1,keyasint"` // 0 is Sunday
	From int    `json:"from" cbor:"2,keyasint"` // minutes since midnight
	To   int    `json:"to" cbor:"3,keyasint"`   // minutes since midnight, up to 24:00
	Zone string `json:"zone" cbor:"4,keyasint"` // such as Europe/Berlin
	// Week limits the window to the first to fourth of each of its days in a month, or with -1 to the last.
	// 0 means every week.
	Week int `json:"week,omitempty" cbor:"5,keyasint,omitempty"`
}

var weekNames = map[int]string{1: "first", 2: "second", 3: "third", 4: "fourth", -1: "last"}

var dayNames = []string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}

// windowForm captures the days, the start, the end and the zone of a window.
var windowForm = regexp.MustCompile(`^(\D*)(\d+:\d+)-(\d+:\d+)(?:\s+(\S+))?\s*$`)

var (
	// rangeMark matches the separator between the two days or times of a range.
	rangeMark = regexp.MustCompile(`\s*[-–]\s*|\s+to\s+`)
	// listMark matches the separator between two days of a list.
	listMark = regexp.MustCompile(`\s*,\s*|\s+`)
)

// ParseWindow parses "mon-fri 22:00-04:00 Europe/Berlin", "saturday 02:00-05:00",
// "second tuesday 02:00-05:00" or "22:00-06:00". The default is every day, in UTC.
func ParseWindow(s string) (Window, error) {
	m := windowForm.FindStringSubmatch(rangeMark.ReplaceAllString(s, "-"))
	if m == nil {
		return Window{}, badWindow(s)
	}
	w, from, to := Window{Zone: cmp.Or(m[4], "UTC")}, m[2], m[3]
	var err error
	week, days := cutWeek(m[1])
	w.Week = week
	if w.Days, err = parseDays(days); err != nil {
		return Window{}, badWindow(s)
	}
	if w.From, err = parseClock(from); err != nil {
		return Window{}, badWindow(s)
	}
	if w.To, err = parseClock(to); err != nil {
		return Window{}, badWindow(s)
	}
	return w, w.Validate()
}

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
		WithHint(`write times, with days and a zone if needed: 22:00-06:00, "mon-fri 22:00-04:00 Europe/Berlin" or "second tuesday 02:00-05:00"; a semicolon separates windows`)
}

// cutWeek splits "second tuesday" into 2 and "tuesday". Without a week it returns 0 and s.
func cutWeek(s string) (week int, days string) {
	if words := strings.Fields(s); len(words) > 1 {
		for week, name := range weekNames {
			if strings.EqualFold(words[0], name) {
				return week, strings.Join(words[1:], " ")
			}
		}
	}
	return 0, s
}

// dayGroups maps names such as "weekend" to ranges of days.
var dayGroups = map[string]string{"daily": "sun-sat", "weekdays": "mon-fri", "weekend": "sat-sun", "weekends": "sat-sun"}

// dayOf returns the number of a day, such as "sa", "sat", "saturday" or "saturdays", or -1.
func dayOf(name string) int {
	for d := range len(dayNames) {
		if len(name) >= 2 && strings.HasPrefix(strings.ToLower(time.Weekday(d).String())+"s", name) {
			return d
		}
	}
	return -1
}

func parseDays(s string) ([]int, error) {
	var days []int
	for _, part := range listMark.Split(cmp.Or(strings.ToLower(strings.TrimSpace(s)), "daily"), -1) {
		first, last, span := strings.Cut(cmp.Or(dayGroups[part], part), "-")
		if !span {
			last = first
		}
		a, b := dayOf(first), dayOf(last)
		if a < 0 || b < 0 {
			return nil, fmt.Errorf("day %q", part)
		}
		for d := a; ; d = (d + 1) % 7 {
			if !slices.Contains(days, d) {
				days = append(days, d)
			}
			if d == b {
				break
			}
		}
	}
	slices.Sort(days)
	return days, nil
}

func parseClock(s string) (int, error) {
	h, m, ok := strings.Cut(s, ":")
	hour, err1 := strconv.ParseUint(h, 10, 8)
	minute, err2 := strconv.ParseUint(m, 10, 8)
	if !ok || err1 != nil || err2 != nil || minute > 59 || len(m) != 2 || hour*60+minute > 24*60 {
		return 0, fmt.Errorf("time %q", s)
	}
	return int(hour*60 + minute), nil
}

// Validate returns a CodeInvalid error if the window is malformed, or if this
// machine does not know its time zone.
func (w Window) Validate() error {
	if err := w.validateForm(); err != nil {
		return err
	}
	if _, err := time.LoadLocation(w.Zone); err != nil {
		return Errorf(CodeInvalid, "time zone %.64q is not known", w.Zone).WithHint("use a name such as Europe/Berlin or UTC")
	}
	return nil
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
	if len(w.Zone) > 64 || w.Zone == "Local" || (w.Week != 0 && weekNames[w.Week] == "") {
		return badWindow(w.String())
	}
	return nil
}

// Open reports whether the window is open at t.
func (w Window) Open(t time.Time) bool {
	zone, err := time.LoadLocation(w.Zone)
	if err != nil {
		return false
	}
	t = t.In(zone)
	minute := t.Hour()*60 + t.Minute()
	today := time.Date(t.Year(), t.Month(), t.Day(), 0, 0, 0, 0, time.UTC) // so that every day has 24 hours
	if w.From < w.To {
		return minute >= w.From && minute < w.To && w.startsOn(today)
	}
	return (minute >= w.From && w.startsOn(today)) || (minute < w.To && w.startsOn(today.AddDate(0, 0, -1)))
}

func (w Window) startsOn(day time.Time) bool {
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
	text := fmt.Sprintf("%s %02d:%02d-%02d:%02d %s", strings.Join(days, ","), w.From/60, w.From%60, w.To/60, w.To%60, w.Zone)
	if w.Week != 0 {
		return weekNames[w.Week] + " " + text
	}
	return text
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
