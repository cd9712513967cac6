package patches

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"redflag/api"
)

// openHours is the length of a window for which the operator names only the start or the end.
const openHours = 3 * time.Hour

const typedClock = `\d\d?(?:[:.]?\d\d)?(?: ?[ap]m|h)?|midnight|noon`

var (
	between     = regexp.MustCompile(`\bbetween (.+?) and `)
	oneTime     = regexp.MustCompile(`(?:\b(after|from|at|before|until) )?\b(\d\d?(?::\d\d)? ?[ap]m|\d\d?:\d\d|midnight|noon)\b`)
	twoTimes    = regexp.MustCompile(`(?:^|[ ,]+)(` + typedClock + `) ?(?:-|–|to|until|till) ?(` + typedClock + `)(?:[ ,]+|$)`)
	fillerWords = regexp.MustCompile(`(?i)\b(of (the|each|every) month|every ?day|every|each|weekly|only|during|on|at|in|the|from)(\s|$)`)
	partOfDay   = regexp.MustCompile(`(?i)\b(?:(early|late) (?:in the |at )?)?(?:over)?(night|morning|afternoon|evening)(?:s|ly)?\b`)
	hoursOfPart = map[string]string{
		"early morning": "04:00-06:00", "morning": "06:00-09:00", "late morning": "10:00-12:00", "afternoon": "13:00-17:00",
		"evening": "18:00-22:00", "late evening": "21:00-24:00", "night": "22:00-05:00",
	}
	synonyms = strings.NewReplacer("patch tuesday", "second tuesday", "weekdays", "mon-fri", "weekday", "mon-fri", "weeknight", "mon-fri night", " until ", "-",
		" through ", "-", " or ", ",", "&", ",", "/", ",")
)

// completeWindows turns an answer such as "Sunday nights" into windows. Those that name no hours or no zone get the given ones.
func completeWindows(answer, hours, zone string) (string, error) {
	var all []string
	for typed := range strings.SplitSeq(answer, ";") {
		text := completeWindow(typed, hours, zone)
		if _, err := api.ParseWindow(text); err != nil {
			return "", api.Errorf(api.CodeInvalid, "window %.100q is not understood", strings.TrimSpace(typed)).
				WithHint("write days, hours of the 24-hour clock, and a zone if needed: tue-thu 22:00-02:00, or first monday 06:00-09:00 Europe/Berlin")
		}
		all = append(all, text)
	}
	return strings.Join(all, "; "), nil
}

func completeWindow(text, hours, zone string) string {
	words := strings.Fields(text)
	if len(words) == 0 {
		return ""
	}
	last := words[len(words)-1]
	for _, name := range []string{last, strings.ToUpper(last)} {
		if w, err := api.ParseWindow(hours + " " + name); err == nil {
			zone = w.Zone
			words = words[:len(words)-1]
			break
		}
	}
	text = between.ReplaceAllString(strings.ToLower(strings.Join(words, " ")), "$1-")
	text = synonyms.Replace(withHoursLast(text))
	if part := partOfDay.FindStringSubmatch(text); part != nil {
		hours = cmp.Or(hoursOfPart[part[1]+" "+part[2]], hoursOfPart[part[2]])
	}
	text = fillerWords.ReplaceAllString(partOfDay.ReplaceAllString(text, ""), "")
	text = cmp.Or(strings.Join(strings.Fields(text), " "), "daily")
	if _, err := api.ParseWindow(text); err != nil {
		text += " " + hours
	}
	return text + " " + zone
}

// withHoursLast puts the hours of a text at its end, as a window has them.
func withHoursLast(text string) string {
	found := twoTimes.FindStringSubmatch(text)
	if found == nil {
		return closeRange(text)
	}
	from, errFrom := strconv.Atoi(found[1])
	to, errTo := strconv.Atoi(found[2])
	bare := errFrom == nil && errTo == nil
	if bare && to <= from && from <= 12 { // 10-2 can mean the day or the night
		return text
	}
	return strings.Replace(text, found[0], " ", 1) + " " + withMinutes(found[1]) + "-" + withMinutes(found[2])
}

// withMinutes turns 8 and 0800 into 08:00.
func withMinutes(clock string) string {
	n, err := strconv.Atoi(clock)
	switch {
	case err != nil:
		return clock
	case len(clock) > 2:
		return fmt.Sprintf("%02d:%02d", n/100, n%100)
	}
	return fmt.Sprintf("%02d:00", n)
}

// closeRange gives the other end to a text with one time of day, such as "after 20:00 on weekends".
func closeRange(text string) string {
	found := oneTime.FindStringSubmatch(text)
	if found == nil {
		return text
	}
	w, err := api.ParseWindow(found[2] + "-midnight")
	if err != nil {
		return text
	}
	start := time.Time{}.Add(time.Duration(w.From) * time.Minute)
	if isOneOf(found[1], "before", "until") {
		start = start.Add(-openHours)
	}
	days := strings.Replace(text, found[0], "", 1)
	return days + " " + start.Format("15:04") + "-" + start.Add(openHours).Format("15:04")
}

// echoWindows says how an answer was understood.
func (s *setup) echoWindows(windows string) {
	for text := range strings.SplitSeq(windows, ";") {
		if w, err := api.ParseWindow(text); err == nil {
			s.sayf("  understood as %s: %s", strings.TrimSpace(text), nextOpening(w, time.Now()))
		}
	}
}

// nextOpening says when a window opens and closes next, in its own zone.
func nextOpening(w api.Window, now time.Time) string {
	const layout = "Mon 2006-01-02 15:04"
	zone, err := time.LoadLocation(w.Zone)
	if err != nil {
		zone = time.Local // api.ZoneLocal
	}
	start := w.Next(now).In(zone)
	if start.IsZero() {
		return "it never opens again"
	}
	year, month, day := start.Date()
	if w.To <= start.Hour()*60+start.Minute() {
		day++
	}
	end := time.Date(year, month, day, 0, w.To, 0, 0, zone).Format(layout)
	if start.Equal(now) {
		return "open now, until " + end
	}
	return "next from " + start.Format(layout) + " to " + end
}
