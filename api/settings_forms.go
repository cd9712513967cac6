package api

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// The value formats that every agent can parse, also one that awaits its update.
var (
	portableRate  = regexp.MustCompile(`(?i)^\s*(unlimited|0|[\de+-]*\.?[\de+-]*\s*[kmg]?bit)(ps)?(/s)?\s*$`)
	portableBytes = regexp.MustCompile(`(?i)^\s*[\de+-]*\.?[\de+-]*\s*([kmgt]ib|b)?\s*$`)
	portableHours = regexp.MustCompile(`^\s*(daily|(?i:[a-z]{3}([,-][a-z]{3})*))\s+\d+:\d\d-\d+:\d\d(\s+[^\s=]+)?` +
		`(\s+(down|up)=(?i:unlimited|0|\d*\.?\d*[kmg]?bit(/s)?))*\s*$`)
	portableFreeze   = regexp.MustCompile(`^\s*\d{4}-\d\d-\d\d(\s*\.\.\s*\d{4}-\d\d-\d\d)?(\s+[A-Za-z]\S*)?\s*$`)
	portableSelector = regexp.MustCompile(`^((^|\s+)(all|(region|agent):[^\s:=]+|label:[^\s:=]+=[^\s:=]+))+\s*$`)
)

// Portable converts a value of the setting to a form that every agent can parse, such as "8mbit" for "1 MB/s".
// An agent falls back to the default if it does not know a form, and its limits must hold during its own update too.
// A value that is already portable, or is invalid, is returned unchanged.
func (s SettingSpec) Portable(value string) string {
	n, err := s.number(value)
	switch {
	case err != nil:
	case s.Type == SettingRate && !portableRate.MatchString(value):
		return Rate(n).String()
	case s.Type == SettingBytes && !portableBytes.MatchString(value):
		return strconv.FormatInt(n, 10) + "B"
	case s.Type == SettingBool:
		if _, err := strconv.ParseBool(value); err != nil {
			return strconv.FormatBool(n != 0)
		}
	case s.Type == SettingInt:
		if _, err := strconv.ParseInt(value, 10, 64); err != nil {
			return strconv.FormatInt(n, 10)
		}
	case s.Type == SettingDuration:
		if _, err := time.ParseDuration(value); err != nil {
			return strings.Replace(Duration(n).String(), "h0m0s", "h", 1)
		}
	case s.Key == SettingAgentPackages:
		if on, err := ParseBool(value); err == nil {
			return map[bool]string{true: PackagesOn, false: PackagesOff}[on]
		}
	case s.Unit == unitOfWindows:
		return portableParts(value, portableHours, ParseWindow)
	case s.Unit == unitOfFreeze:
		return portableParts(value, portableFreeze, func(part string) (freeze, error) {
			if f, ok := parseFreeze(part); ok {
				return f, nil
			}
			return freeze{}, errors.ErrUnsupported
		})
	case s.Unit == unitOfSchedule:
		return portableParts(value, portableHours, parseHours)
	case s.Key == SettingPoolMembers && !portableSelector.MatchString(value):
		if selector, err := ParseSelector(value); err == nil {
			return selector.String()
		}
	}
	return value
}

// portableParts rewrites the parts of a schedule, or of a list of windows or freezes.
func portableParts[T fmt.Stringer](value string, portable *regexp.Regexp, parse func(string) (T, error)) string {
	parts := strings.Split(value, ";")
	for i, part := range parts {
		if portable.MatchString(part) && (strings.HasSuffix(strings.TrimSpace(part), ZoneLocal) || !strings.Contains(strings.ToLower(part), " "+ZoneLocal)) {
			continue
		}
		if parsed, err := parse(part); err == nil {
			parts[i] = strings.Replace(part, strings.TrimSpace(part), strings.Replace(parsed.String(), strings.Join(dayNames, ","), "daily", 1), 1)
		}
	}
	return strings.Join(parts, ";")
}

var zeroRate = regexp.MustCompile(`(^|=)\s*0(ps|/s)?(\s|;|$)`)

// Warning returns a warning if a valid value of the setting may not mean what its author intended, or else "".
func (s SettingSpec) Warning(value string) string {
	switch name := string(s.Key); {
	case s.Type == SettingBytes:
		return cmp.Or(BareSizeWarning(name, value), pointWarning(name, value))
	case s.Type == SettingRate || s.Unit == unitOfSchedule:
		return cmp.Or(ZeroRateWarning(name, value), pointWarning(name, value))
	case s.Type == SettingDuration:
		return pointWarning(name, value)
	}
	return ""
}

// ZeroRateWarning returns a warning if the named setting or flag has the rate 0, which could be
// mistaken for "no traffic". Otherwise it returns "".
func ZeroRateWarning(name, value string) string {
	if !zeroRate.MatchString(value) {
		return ""
	}
	return name + ": a rate of 0 means no limit, and does not stop transfers; write unlimited, or a rate such as 64kbit"
}

// BareSizeWarning returns a warning if the named setting or flag has a size without a unit that is
// too small to be meant as bytes. Otherwise it returns "".
func BareSizeWarning(name, value string) string {
	n, err := strconv.ParseFloat(plainNumber(strings.TrimSpace(value)), 64)
	if err != nil || n <= 0 || n >= 1e5 {
		return ""
	}
	return fmt.Sprintf("%s: %[2]g means %[2]g bytes; write a unit, such as %[2]gMiB or %[2]gGiB", name, n)
}
