package waits

import (
	"maps"
	"slices"
	"strings"
	"time"

	"redflag/api"
)

// Agents and nodes up to b90709c know no window on a date, after a monthly day or in a machine's zone, and no freeze in
// that zone. Such an agent takes a list that it cannot read as always open.

const day = 24 * time.Hour

func isNew(w api.Window) bool { return w.Date != "" || w.After != 0 || isLocal(w) }

// HasNewWindows reports whether a list has a window that they do not know.
func HasNewWindows(all []api.Window) bool { return slices.ContainsFunc(all, isNew) }

// HasNewForms reports whether settings have a window or a freeze that they do not know.
func HasNewForms(s api.Settings) bool {
	all, _ := s.Windows(api.SettingWindows)
	return HasNewWindows(all) || freezesIn(s.Get(api.SettingFreeze), "") != s.Get(api.SettingFreeze)
}

// NeedsNewWindows reports whether OldWindows is open at other times than a list, from now on.
func NeedsNewWindows(all []api.Window, now time.Time) bool {
	left := ahead(all, now)
	return HasNewWindows(left) || (len(left) == 0 && len(all) > 0)
}

// ahead returns the windows that can still open.
func ahead(all []api.Window, now time.Time) []api.Window {
	return slices.DeleteFunc(slices.Clone(all), func(w api.Window) bool { return w.Date != "" && !isLocal(w) && w.Next(now).IsZero() })
}

// OldWindows returns windows that they know, and that are open at least whenever the given ones are on such a machine.
func OldWindows(all []api.Window, now time.Time) []api.Window {
	all = InZone(ahead(all, now), "")
	for i, w := range all {
		if isNew(w) {
			all[i] = api.Window{From: w.From, To: w.To, Zone: w.Zone}
			for _, d := range w.Days {
				all[i].Days = append(all[i].Days, (d+w.After)%7)
			}
		}
	}
	return all
}

// OldSettings returns settings in forms that they know: OldWindows, and a freeze on each day on which no real window is open.
// It holds until the end of the next year, and freezes all days after that.
func OldSettings(s api.Settings, now time.Time) api.Settings {
	if !HasNewForms(s) {
		return s
	}
	all, _ := s.Windows(api.SettingWindows)
	freezes := []string{freezesIn(s.Get(api.SettingFreeze), "")}
	if NeedsNewWindows(all, now) {
		freezes = append(freezes, closedDays(InZone(all, ""), now.UTC())...)
	}
	s.Values = maps.Clone(s.Values)
	s.Values[api.SettingWindows] = api.FormatWindows(OldWindows(all, now))
	s.Values[api.SettingFreeze] = strings.Trim(strings.Join(freezes, ";"), ";")
	return s
}

// maxClosed bounds the result of closedDays, which a weekly window beside a new one would make long.
const maxClosed = 60

func closedDays(all []api.Window, now time.Time) (freezes []string) {
	from, end := now.Truncate(day).Add(-day), time.Date(now.Year()+2, 1, 1, 0, 0, 0, 0, time.UTC)
	for {
		opens := NextOpening(all, from).UTC().Truncate(day)
		switch {
		case len(freezes) == maxClosed:
			return freezes
		case opens.IsZero() || !opens.Before(end):
			return append(freezes, from.Format(time.DateOnly)+"..2999-12-31")
		case opens.After(from):
			freezes = append(freezes, from.Format(time.DateOnly)+".."+opens.Add(-day).Format(time.DateOnly))
		}
		from = opens.Add(day)
	}
}
