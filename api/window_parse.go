package api

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const clockForm = `\d+(?:[:.]\d+)?(?:\s?[ap]\.?m\.?|h)?|midnight|noon`

var (
	// windowForm captures the days, the start, the end and the zone of a window.
	windowForm = regexp.MustCompile(`(?i)^(\D*|.*?[\s,])(` + clockForm + `)-(` + clockForm + `)(?:\s+(\S+))?\s*$`)
	// rangeMark matches the separator between the two days or times of a range.
	rangeMark = regexp.MustCompile(`(?i)\s*[-–—]\s*|\s+to\s+`)
	// listMark matches the separator between two days of a list.
	listMark = regexp.MustCompile(`\s*,\s*|\s+and\s+|\s+`)
	// afterForm captures what comes before and after a monthly day, and that day: "3 days after second tuesday",
	// "saturday after second tuesday" or "second tuesday +3".
	afterForm = regexp.MustCompile(`^(?:(\d+ days?|\w+) after (?:the )?)?(.*?)(?: ?\+ ?(\d+)(?: ?d| days?)?)?$`)
	// clockParts captures the hour, the minute, and a or p.
	clockParts = regexp.MustCompile(`^(\d+)(?:[:.](\d\d))?(?:\s?([ap])\.?m\.?|h)?$`)
)

// ParseWindow parses "mon-fri 22:00-04:00 Europe/Berlin", "saturday 2am-5am local", "second tuesday 02:00-05:00",
// "3 days after second tuesday 02:00-05:00", "2027-01-09 02:00-05:00" or "22:00-06:00". The default is every day, in UTC.
func ParseWindow(s string) (Window, error) {
	m := splitWindow(s)
	if m == nil {
		return Window{}, badWindow(s)
	}
	w := Window{Zone: cmp.Or(m[4], "UTC")}
	if strings.EqualFold(w.Zone, ZoneLocal) {
		w.Zone = ZoneLocal
	}
	var errs [3]error
	errs[0] = w.parseWhen(strings.ToLower(strings.Trim(m[1], " ,")))
	w.From, errs[1] = parseClock(m[2])
	w.To, errs[2] = parseClock(m[3])
	if cmp.Or(errs[:]...) != nil {
		return Window{}, badWindow(s)
	}
	if hasHalfDay(m[2]) != hasHalfDay(m[3]) && !strings.ContainsAny(m[2]+m[3], "nN") { // midnight and noon are clear
		return Window{}, Errorf(CodeInvalid, "window %.100q has am or pm on one of its times only", s).WithHint("write 10pm-2am, or 22:00-02:00")
	}
	if w.To == 0 && !strings.Contains(m[3], ":") { // midnight
		w.To = 24 * 60
	}
	return w, w.Validate()
}

// splitWindow returns what windowForm captures, or nil.
func splitWindow(s string) []string {
	return windowForm.FindStringSubmatch(rangeMark.ReplaceAllString(strings.Join(strings.Fields(s), " "), "-"))
}

func hasHalfDay(clock string) bool { return strings.ContainsAny(clock, "aApP") }

// parseWhen reads the days on which a window starts.
func (w *Window) parseWhen(s string) (err error) {
	if date, err := time.Parse(time.DateOnly, s); err == nil {
		w.Date, w.Days = s, []int{int(date.Weekday())}
		return nil
	}
	m := afterForm.FindStringSubmatch(strings.TrimPrefix(s, "every "))
	before, days, plus := m[1], m[2], m[3]
	w.Week, days = cutWeek(days)
	if w.Days, err = parseDays(days); err != nil || before+plus == "" {
		return err
	}
	count, _, _ := strings.Cut(cmp.Or(before, plus), " ")
	if day := dayOf(count); day >= 0 && len(w.Days) == 1 {
		w.After = (day-w.Days[0]+6)%7 + 1
	} else if w.After, err = strconv.Atoi(count); err != nil {
		return err
	}
	if w.Week == 0 || (before != "" && plus != "") {
		return fmt.Errorf("days %q", s)
	}
	return nil
}

// cutWeek splits "second tuesday" or "2nd tuesday" into 2 and "tuesday". Without a week it returns 0 and s.
func cutWeek(s string) (week int, days string) {
	first, rest, _ := strings.Cut(s, " ")
	for week, name := range weekNames {
		if rest != "" && (first == name || (week > 0 && first == strconv.Itoa(week)+name[len(name)-2:])) {
			return week, strings.TrimSuffix(strings.TrimSuffix(rest, " of the month"), " of each month")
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

// parseClock returns the minutes since midnight. A number without minutes needs am, pm or h: 2-5 may be either half of the day.
func parseClock(s string) (int, error) {
	s = strings.NewReplacer("midnight", "12am", "noon", "12pm").Replace(strings.ToLower(s))
	m := clockParts.FindStringSubmatch(s)
	if m == nil || m[1] == s {
		return 0, fmt.Errorf("time %q", s)
	}
	hour, err := strconv.ParseUint(m[1], 10, 8)
	minute, _ := strconv.ParseUint(m[2], 10, 8) // 0 without any
	if err != nil || minute > 59 || hour*60+minute > 24*60 || (m[3] != "" && (hour < 1 || hour > 12)) {
		return 0, fmt.Errorf("time %q", s)
	}
	if m[3] != "" {
		hour %= 12
	}
	if m[3] == "p" {
		hour += 12
	}
	return int(hour*60 + minute), nil
}
