package api

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSettingsAsPeopleWriteThem(t *testing.T) {
	for key, forms := range map[SettingKey]map[string]string{
		SettingSiteDownload: {
			"8Mbps": "8mbit", "1 MB/s": "8mbit", "8 Mb/s": "8mbit", "64kbps": "64kbit", "100kBps": "800kbit",
			"1MiB/s": "8.388608mbit", "2 mbyte/s": "16mbit", "8 Mbit/s": "8 Mbit/s", "0": "0", "1 MB/sec": "8mbit",
		},
		SettingHistoryAge:  {"1d": "24h", "2w": "336h", "3 Days": "72h", "1d 12h": "36h", "1.5d": "36h", "90 min": "1h30m0s", "3600s": "3600s"},
		SettingSeedTime:    {"1y": "8760h", "6 months": "4320h"},
		SettingDebug:       {"on": "true", "No": "false", "1": "1"},
		SettingSeedRatio:   {"150%": "150", "150 %": "150"},
		SettingAgentMirror: {"2GB": "2000000000B", "1Ki": "1024B", "1.5 GiB": "1.5 GiB", "0": "0"},
		SettingWindows: {
			"Mo–We 22:00 to 06:00 Etc/GMT-1":           "mon,tue,wed 22:00-06:00 Etc/GMT-1",
			"sat sun 02:00-05:00":                      "sun,sat 02:00-05:00 UTC",
			"22:00-06:00":                              "daily 22:00-06:00 UTC",
			"saturday 02:00-05:00":                     "sat 02:00-05:00 UTC",
			"Sat, Sundays 2:00 - 5:00 Europe/Berlin":   "sun,sat 02:00-05:00 Europe/Berlin",
			"mon-fri 22:00-04:00; weekend 00:00-24:00": "mon-fri 22:00-04:00; sun,sat 00:00-24:00 UTC",
		},
		SettingSiteSchedule: {
			"08:00-18:00 down=1 MB/s":          "daily 08:00-18:00 UTC down=8mbit up=unlimited",
			"mon 08:00-18:00 up=1Mbps":         "mon 08:00-18:00 UTC down=unlimited up=1mbit",
			"mon-fri 08:00-18:00 UTC up=1mbit": "mon-fri 08:00-18:00 UTC up=1mbit",
		},
		SettingPoolMembers: {
			"site=berlin,paris,role=till": "label:role=till label:site=berlin,paris",
			"region:eu a=b c=d":           "region:eu label:a=b label:c=d",
			"label:a=b region:eu":         "label:a=b region:eu",
		},
	} {
		spec, _ := Spec(key)
		for typed, portable := range forms {
			require.NoError(t, CheckSetting(key, typed))
			require.Equal(t, portable, spec.Portable(typed), typed)
			if spec.Scope == ScopeAgent {
				require.Equal(t, portable, NewAgentSettings(Settings{Values: map[SettingKey]string{key: typed}}).Values[key])
			}
		}
	}
}

func TestAmbiguousValuesNameBothReadings(t *testing.T) {
	const rates = "8mbit for bits, or 8MB/s for bytes"
	for key, forms := range map[SettingKey]map[string]string{
		SettingSiteDownload: {"8M": rates, "8MB": rates, "8mbps": rates, "8mb/s": rates, "8MBPS": rates},
		SettingHistoryAge:   {"3M": "3m for minutes, or 90d for months", "30": "30s, 30m, 30h or 30d", "1h30": "1h30s for seconds, or 1h30m for minutes"},
		SettingAgentMirror:  {"2G": "2GiB for powers of 1024, or 2GB for powers of 1000"},
		SettingPoolMembers:  {"everyone": "use all,", "berlin": "agent:berlin, or region:berlin", "region=eu": "region:eu, or label:region=eu"},
	} {
		for typed, readings := range forms {
			require.ErrorContains(t, CheckSetting(key, typed), readings)
		}
	}
	_, err := ParseTime("1/02/2026", time.Now())
	require.ErrorContains(t, err, "2026-01-02, or 2026-02-01")
}

func TestParseTime(t *testing.T) {
	now := time.Date(2026, 3, 4, 10, 0, 0, 0, time.UTC)
	for typed, want := range map[string]string{
		"3d": "2026-03-01T10:00:00Z", "2 hours ago": "2026-03-04T08:00:00Z", "yesterday": "2026-03-03T00:00:00Z",
		"2026-03-01": "2026-03-01T00:00:00Z", "2026-03-01 12:30 UTC": "2026-03-01T12:30:00Z",
		"2026-03-01T12:00:00.5+01:00": "2026-03-01T11:00:00.5Z", "2026-03-01 12:00:00 +0100": "2026-03-01T11:00:00Z",
		"-1h": "2026-03-04T09:00:00Z", "8:00": "2026-03-04T08:00:00Z", "Yesterday 22:00": "2026-03-03T22:00:00Z",
		"2026-02": "2026-02-01T00:00:00Z", "today": "2026-03-04T00:00:00Z",
	} {
		at, err := ParseTime(typed, now)
		require.NoError(t, err)
		require.Equal(t, want, at.Format(time.RFC3339Nano), typed)
	}
	for _, bad := range []string{"", "d", "1d2", "1 fortnight", "99999999w", "2026-02-30"} {
		_, err := ParseTime(bad, now)
		require.Equal(t, CodeInvalid, CodeOf(err), bad)
	}
}

// FuzzValues: the portable form of a value means the same as the value, and is portable itself.
func FuzzValues(f *testing.F) {
	for _, seed := range []string{"1 MB/s", "1d12h", "2GB", "saturday 02:00-05:00", "8:00-18:00 up=1Mbps", "a=b region:eu", "2026-03-01 12:00"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = ParseTime(text, time.Time{})
		for _, key := range []SettingKey{SettingDebug, SettingSeedRatio, SettingSiteDownload, SettingHistoryAge, SettingAgentMirror, SettingWindows, SettingSiteSchedule, SettingPoolMembers} {
			if CheckSetting(key, text) != nil {
				continue
			}
			spec, _ := Spec(key)
			portable := spec.Portable(text)
			require.Equal(t, portable, spec.Portable(portable))
			want, _ := spec.number(text)
			got, err := spec.number(portable)
			require.NoError(t, err)
			require.Equal(t, want, got)
		}
	})
}
