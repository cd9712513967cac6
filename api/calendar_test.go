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
	for _, bad := range []string{"2027-01-06..2026-12-15", "2027-02-30", "15.12.2026", "2026-12-15..", "2026-12-15 Mars/Olympus", "2026-12-15 Nowhere"} {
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

func TestExemptionIsShownAsAWord(t *testing.T) {
	change := SettingsRecord{Edits: []SettingEdit{{Key: SettingFreeze, New: FreezeExempt}}}
	require.Equal(t, "maintenance.freeze: unset → exempt", change.String())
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

func TestWindowsAsPeopleTypeThem(t *testing.T) {
	for typed, want := range map[string]string{
		"2nd Tuesday 02:00-05:00":                     "second tue 02:00-05:00 UTC",
		"sat 2am-5am":                                 "sat 02:00-05:00 UTC",
		"Sat and Sun 10:30 PM to 2 a.m. Local":        "sun,sat 22:30-02:00 local",
		"every saturday 22h – 2h Europe/Paris":        "sat 22:00-02:00 Europe/Paris",
		"sat 22.30-midnight":                          "sat 22:30-24:00 UTC",
		"3 days after the second tuesday 02:00-05:00": "second tue +3 02:00-05:00 UTC",
		"saturday after 2nd tue 02:00-05:00":          "second tue +4 02:00-05:00 UTC",
		"last fri of the month +1d 12am-12pm":         "last fri +1 00:00-12:00 UTC",
		"2027-01-09 22:00-04:00 Asia/Tokyo":           "2027-01-09 22:00-04:00 Asia/Tokyo",
	} {
		w, err := ParseWindow(typed)
		require.NoError(t, err, typed)
		require.Equal(t, want, w.String())
		again, err := ParseWindow(want)
		require.NoError(t, err)
		require.Equal(t, w, again)
	}
	for _, ambiguous := range []string{"sat 2-5", "sat 10:00-2am", "tuesday +3 02:00-05:00", "second tue +28 02:00-05:00", "2027-02-30 02:00-05:00", "sat 13pm-14pm"} {
		_, err := ParseWindow(ambiguous)
		require.Error(t, err, ambiguous)
	}
}

func TestNextOpening(t *testing.T) {
	for window, want := range map[string]string{
		"second tue +21 02:00-05:00":           "2027-03-30T02:00:00Z",
		"last sun 02:30-04:00 Europe/Berlin":   "2027-03-28T01:00:00Z", // the clocks skip its start
		"2027-03-19 22:00-04:00":               "2027-03-20T00:00:00Z", // it is open
		"2028-07-01 02:00-05:00 Europe/Berlin": "2028-07-01T00:00:00Z",
		"2027-03-19 02:00-05:00":               "0001-01-01T00:00:00Z",
	} {
		w, err := ParseWindow(window)
		require.NoError(t, err)
		require.Equal(t, want, w.Next(time.Date(2027, 3, 20, 0, 0, 0, 0, time.UTC)).UTC().Format(time.RFC3339), window)
	}
}
