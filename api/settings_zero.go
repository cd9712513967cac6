package api

import "strings"

// RefuseZero returns a CodeInvalid error if a value that a person has typed for the setting has a rate or a monthly
// data cap of 0, which reads as "no traffic" and means the opposite. CheckSetting accepts it, because it may be stored.
func (s SettingSpec) RefuseZero(value string) error {
	what, small := "a rate", "64kbit"
	var amounts []string
	switch {
	case s.Type == SettingRate:
		amounts = []string{value}
	case s.Key == SettingSiteMonthlyLimit:
		amounts, what, small = []string{value}, "a data cap", "100MB"
	case s.Unit == unitOfSchedule:
		_, rates := splitHours(strings.ReplaceAll(value, ";", " "))
		for _, named := range rates {
			_, rate, _ := strings.Cut(named, "=")
			amounts = append(amounts, rate)
		}
		s.Type = SettingRate
	}
	for _, amount := range amounts {
		if n, err := s.number(amount); err == nil && n == 0 && strings.Contains(amount, "0") {
			return Errorf(CodeInvalid, "%s: %s of 0 would not stop transfers", s.Key, what).
				WithHint("write unlimited for no limit, or a low value such as %s", small)
		}
	}
	return nil
}

// IsNoDataCap reports whether a value of the setting is the form in which clients send, and nodes store, a monthly data
// cap of "unlimited".
func (s SettingSpec) IsNoDataCap(value string) bool {
	return s.Key == SettingSiteMonthlyLimit && value == "0B"
}
