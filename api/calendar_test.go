package api

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestMonthlyWindows(t *testing.T) {
	for text, want := range map[string][]string{
		"second tuesday 02:00-05:00":               {"01-12 02", "02-09 02", "03-09 02"},
		"First Fri 02:00-05:00":                    {"01-01 02", "02-05 02", "03-05 02"},
		"last sunday 23:00-03:00 Europe/Berlin":    {"01-31 22", "02-28 22", "03-28 21"},
		"fourth sat,sun 23:00-24:00 Pacific/Samoa": {"01-24 10", "01-25 10", "02-28 10", "03-01 10", "03-28 10", "03-29 10"},
	} {
		w, err := ParseWindow(text)
		require.NoError(t, err, text)
		var opens []string
		for at := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC); at.Month() < time.April; at = at.Add(time.Hour) {
			if w.Open(at) && !w.Open(at.Add(-time.Hour)) {
				opens = append(opens, at.Format("01-02 15"))
			}
		}
		require.Equal(t, want, opens, text)
		again, err := ParseWindow(w.String())
		require.NoError(t, err)
		require.Equal(t, w, again)
	}
	for _, bad := range []string{"fifth monday 02:00-05:00", "second 02:00-05:00", "first second tue 02:00-05:00"} {
		_, err := ParseWindow(bad)
		require.Error(t, err, bad)
	}
}

func TestFreeze(t *testing.T) {
	s := Settings{Values: map[SettingKey]string{SettingFreeze: "2026-12-15..2027-01-06 Europe/Berlin; 2027-03-31"}}
	require.NoError(t, CheckSetting(SettingFreeze, s.Get(SettingFreeze)))
	for stamp, want := range map[string]string{
		"2026-12-14T22:59:59Z": "", "2026-12-14T23:00:00Z": "changes are frozen through 2027-01-06",
		"2027-01-06T22:59:59Z": "changes are frozen through 2027-01-06", "2027-01-06T23:00:00Z": "",
		"2027-03-31T23:59:59Z": "changes are frozen through 2027-03-31",
	} {
		at, err := time.Parse(time.RFC3339, stamp)
		require.NoError(t, err)
		require.Equal(t, want, s.Frozen(KindReboot, false, at), stamp)
		require.Empty(t, s.Frozen(KindInstall, true, at)+s.Frozen(KindRollback, false, at)+s.Frozen(KindScan, false, at)+s.Frozen(KindPrefetchImage, false, at))
	}
	for _, bad := range []string{"2027-01-06..2026-12-15", "2027-02-30", "15.12.2026", "2026-12-15..", "2026-12-15 Mars/Olympus", "2026-12-15 Local"} {
		require.ErrorContains(t, CheckSetting(SettingFreeze, bad), "is not understood", bad)
	}
}

func FuzzParseFreezes(f *testing.F) {
	f.Add("2026-12-15..2027-01-06 Europe/Berlin; 2027-03-31")
	f.Fuzz(func(t *testing.T, s string) {
		all, _ := parseFreezes(s)
		for _, freeze := range all {
			require.False(t, freeze.until.Before(freeze.from), s)
		}
	})
}

func TestTermsOfAPlan(t *testing.T) {
	for want, plan := range map[string]Plan{
		"fetches ahead":             {FetchWindows: []Window{{Days: []int{1}, Zone: "UTC"}}},
		"is not understood":         {FetchAhead: true, FetchWindows: []Window{{Days: []int{1}, Zone: "UTC", Week: 5}}},
		"the rollout expires after": {OverrideHoldsAfter: DefaultExpiry, Expiry: DefaultExpiry},
		"is negative":               {OverrideHoldsAfter: -1},
		"per site is out of range":  {PerSite: -1},
		"per label are not valid":   {PerLabel: map[string]int{"pair": 0}},
	} {
		require.ErrorContains(t, plan.Validate(), want)
	}
}

func TestDefaultExpiryLeavesRoomForSoaks(t *testing.T) {
	p := Plan{Waves: []Wave{{Agents: 1}, {Percent: 50}}, Soak: DefaultExpiry / 2}
	require.NoError(t, p.Validate())
	require.Equal(t, 2*time.Duration(DefaultExpiry), p.RolloutExpiry())
	p.Expiry = DefaultExpiry
	require.ErrorContains(t, p.Validate(), "the soaks take")
}
