package api

import (
	"cmp"
	"regexp"
	"strings"
	"time"
)

const unitOfFreeze = "ranges of days, such as 2026-12-15..2027-01-06 Europe/Berlin; 2027-03-31"

// FreezeExempt is the value of SettingFreeze that exempts machines from the freezes of wider layers. It is an empty list,
// which all versions of nodes and agents read. People type and see the word "exempt".
const FreezeExempt = ";"

// valueWords returns the value of a setting for a sentence about its change.
func valueWords(key SettingKey, value string) string {
	if key == SettingFreeze && value == FreezeExempt {
		return "exempt"
	}
	return value
}

// freezeForm captures the first day, the last day and the zone of a freeze.
var freezeForm = regexp.MustCompile(`^\s*(\d{4}-\d\d?-\d\d?)(?:\s*(?:\.\.\.?|[-–—/]|(?i:to|until|through))\s*(\d{4}-\d\d?-\d\d?))?(?:\s+([A-Za-z]\S*))?\s*$`)

// freeze is a range of whole days.
type freeze struct {
	from, until time.Time
	zone        string // as it was written
}

// String returns the freeze in the form that all versions with freezes read.
func (f freeze) String() string {
	return strings.TrimSpace(f.from.Format(time.DateOnly) + ".." + f.until.AddDate(0, 0, -1).Format(time.DateOnly) + " " + f.zone)
}

// parseFreezes parses the value of SettingFreeze.
func parseFreezes(value string) (all []freeze, err error) {
	for part := range strings.SplitSeq(value, ";") {
		if strings.TrimSpace(part) == "" {
			continue
		}
		f, ok := parseFreeze(part)
		if !ok {
			return nil, Errorf(CodeInvalid, "freeze %.100q is not understood", part).
				WithHint("write the first and the last day, and a zone if needed: 2026-12-15..2027-01-06 Europe/Berlin; a semicolon separates freezes")
		}
		all = append(all, f)
	}
	return all, nil
}

func parseFreeze(s string) (f freeze, ok bool) {
	m := freezeForm.FindStringSubmatch(s)
	if m == nil {
		return f, false
	}
	if strings.EqualFold(m[3], ZoneLocal) {
		m[3] = ZoneLocal
	}
	const day = "2006-1-2"
	zone, err := loadZone(cmp.Or(m[3], "UTC"))
	if err != nil {
		return f, false
	}
	first, errFirst := time.ParseInLocation(day, m[1], zone)
	last, errLast := time.ParseInLocation(day, cmp.Or(m[2], m[1]), zone)
	return freeze{first, last.AddDate(0, 0, 1), m[3]}, errFirst == nil && errLast == nil && !last.Before(first)
}

func checkFreezes(value string) error {
	_, err := parseFreezes(value)
	return err
}

// Frozen returns why SettingFreeze keeps a command from changing its machine now, or "". Rollbacks and
// urgent commands pass a freeze.
func (s Settings) Frozen(kind Kind, urgent bool, now time.Time) string {
	until := s.FrozenUntil(kind, urgent, now)
	if until.IsZero() {
		return ""
	}
	return "changes are frozen through " + until.AddDate(0, 0, -1).Format(time.DateOnly)
}

// FrozenUntil returns the end of the freeze that Frozen names, or the zero time. Another freeze may follow at once.
func (s Settings) FrozenUntil(kind Kind, urgent bool, now time.Time) time.Time {
	if urgent || kind == KindRollback || !kind.ChangesMachine() {
		return time.Time{}
	}
	all, _ := parseFreezes(s.Get(SettingFreeze)) // the form of a newer version would block the machine for ever
	for _, f := range all {
		if !now.Before(f.from) && now.Before(f.until) {
			return f.until
		}
	}
	return time.Time{}
}
