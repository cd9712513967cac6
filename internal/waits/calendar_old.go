package waits

import (
	"maps"
	"slices"
	"time"

	"redflag/api"
)

// Agents and nodes up to b90709c know no window on a date, after a monthly day or in a machine's zone, and no freeze in
// that zone. Such an agent takes a list that it cannot read as always open.

// HasNewWindows reports whether a list has a window that they do not know.
func HasNewWindows(all []api.Window) bool {
	return slices.ContainsFunc(all, func(w api.Window) bool { return w.Date != "" || w.After != 0 || isLocal(w) })
}

// HasNewForms reports whether settings have a window or a freeze that they do not know.
func HasNewForms(s api.Settings) bool {
	all, _ := s.Windows(api.SettingWindows)
	return HasNewWindows(all) || freezesIn(s.Get(api.SettingFreeze), "") != s.Get(api.SettingFreeze)
}

// OldWindows returns windows that they know, and that are open at least whenever the given ones are on such a machine.
func OldWindows(all []api.Window) []api.Window {
	all = InZone(all, "")
	for i, w := range all {
		if w.Date != "" || w.After != 0 {
			all[i] = api.Window{From: w.From, To: w.To, Zone: w.Zone}
			for _, day := range w.Days {
				all[i].Days = append(all[i].Days, (day+w.After)%int(time.Saturday+1))
			}
		}
	}
	return all
}

// OldSettings returns settings with OldWindows, and with freezes that they know.
func OldSettings(s api.Settings) api.Settings {
	if !HasNewForms(s) {
		return s
	}
	all, _ := s.Windows(api.SettingWindows)
	s.Values = maps.Clone(s.Values)
	s.Values[api.SettingWindows] = api.FormatWindows(OldWindows(all))
	s.Values[api.SettingFreeze] = freezesIn(s.Get(api.SettingFreeze), "")
	return s
}
