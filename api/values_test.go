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
			"1,5 Mbit/s": "1.5mbit", "8 megabit": "8mbit", "No limit": "unlimited", "1.500.000bit": "1.5mbit",
		},
		SettingHistoryAge:  {"1d": "24h", "2w": "336h", "3 Days": "72h", "1d 12h": "36h", "1.5d": "36h", "90 min": "1h30m0s", "3600s": "3600s"},
		SettingSeedTime:    {"1y": "8760h", "6 months": "4320h", "1,5h": "1h30m0s", "1 hour and 30 minutes": "1h30m0s", "1d, 12h": "36h", "1mo": "720h"},
		SettingDebug:       {"on": "true", "No": "false", "1": "1", "Enabled": "true", "n": "false"},
		SettingSeedRatio:   {"150%": "150", "150 %": "150"},
		SettingAgentMirror: {"2GB": "2000000000B", "1Ki": "1024B", "1.5 GiB": "1.5 GiB", "0": "0"},
		SettingSiteMonthlyLimit: {
			"1,5GB": "1500000000B", "0,500 GB": "500000000B", "1.500 MB": "1500000B", "1 500 MB": "1500000000B", "2 Gigabytes": "2000000000B",
			"1.500.000": "1500000B", "1,500,000": "1500000B", "1.500,5 kB": "1500500B", "1,500.5 kB": "1500500B",
			"2GB/month": "2000000000B", "unlimited": "0B", "None": "0B", "off": "0B",
		},
		SettingSiteBillingDay: {" 15": "15"},
		SettingFreeze: {
			"2026-12-15 to 2027-1-6 Europe/Berlin": "2026-12-15..2027-01-06 Europe/Berlin",
			"2026-12-15 - 2027-01-06; 2027-03-31":  "2026-12-15..2027-01-06; 2027-03-31",
		},
		SettingWindows: {
			"sat 2am-5am":                              "sat 02:00-05:00 UTC",
			"sat 2:00 pm-5:00 pm":                      "sat 14:00-17:00 UTC",
			"2nd tuesday 02:00-05:00":                  "second tue 02:00-05:00 UTC",
			"Mo–We 22:00 to 06:00 Etc/GMT-1":           "mon,tue,wed 22:00-06:00 Etc/GMT-1",
			"sat sun 02:00-05:00":                      "sun,sat 02:00-05:00 UTC",
			"22:00-06:00":                              "daily 22:00-06:00 UTC",
			"saturday 02:00-05:00":                     "sat 02:00-05:00 UTC",
			"Sat, Sundays 2:00 - 5:00 Europe/Berlin":   "sun,sat 02:00-05:00 Europe/Berlin",
			"mon-fri 22:00-04:00; weekend 00:00-24:00": "mon-fri 22:00-04:00; sun,sat 00:00-24:00 UTC",
		},
		SettingSiteSchedule: {
			"mon 08:00-18:00 up=1,5 mbit":      "mon 08:00-18:00 UTC down=unlimited up=1.5mbit",
			"mon 08:00-18:00 up=1.500.000bit":  "mon 08:00-18:00 UTC down=unlimited up=1.5mbit",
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
		SettingSiteDownload: {"8M": rates, "8MB": rates, "8mbps": rates, "8mb/s": rates, "8MBPS": rates, "off": "unlimited for no limit", "1,500kbit": "1500kbit, or 1.5kbit"},
		SettingHistoryAge:   {"3M": "3m for minutes, or 90d for months", "30": "30s, 30m, 30h or 30d", "1h30": "1h30s for seconds, or 1h30m for minutes", "1:30": "1h30m, or 1m30s", "1,000h": "1000h, or 1h"},
		SettingAgentMirror:  {"2G": "2GiB for powers of 1024, or 2GB for powers of 1000", "1,500 MB": "1500 MB, or 1.5 MB", "off": "MB, GB, MiB or GiB"},
		SettingSeedRatio:    {"0.95": "write 95%"},
		SettingPoolMembers:  {"everyone": "use all,", "berlin": "agent:berlin, or region:berlin", "region=eu": "region:eu, or label:region=eu"},
	} {
		for typed, readings := range forms {
			require.ErrorContains(t, CheckSetting(key, typed), readings)
		}
	}
	_, err := ParseTime("1/02/2026", time.Now())
	require.ErrorContains(t, err, "2026-01-02, or 2026-02-01")
}

func TestZeroIsRefusedButMayBeStored(t *testing.T) {
	for _, spec := range SettingSpecs {
		var zeros, others []string
		switch {
		case spec.Type == SettingRate:
			zeros, others = []string{"0", " 0/S"}, []string{"unlimited", "No limit", "0.5mbit", "100kbit"}
		case spec.Key == SettingSiteMonthlyLimit:
			zeros, others = []string{"0", "0B", "0 GB/month", "0,0MB"}, []string{"unlimited", "0.5GB"}
		case spec.Unit == unitOfSchedule:
			zeros, others = []string{"08:00-18:00 up=0", "08:00-18:00 down=0;1am-2am up=1mbit"}, []string{"00:00-10:00 down=unlimited up=100 kbit"}
		default:
			others = []string{"0"}
		}
		for _, zero := range zeros {
			require.ErrorContains(t, spec.RefuseZero(zero), "of 0", spec.Key)
			require.NoError(t, CheckSetting(spec.Key, zero), spec.Key)
		}
		for _, other := range others {
			require.NoError(t, spec.RefuseZero(other), spec.Key)
		}
	}
}

func TestParseTime(t *testing.T) {
	now := time.Date(2026, 3, 4, 10, 0, 0, 0, time.UTC)
	for typed, want := range map[string]string{
		"3d": "2026-03-01T10:00:00Z", "2 hours ago": "2026-03-04T08:00:00Z", "yesterday": "2026-03-03T00:00:00Z",
		"2026-03-01": "2026-03-01T00:00:00Z", "2026-03-01 12:30 UTC": "2026-03-01T12:30:00Z",
		"2026-03-01T12:00:00.5+01:00": "2026-03-01T11:00:00.5Z", "2026-03-01 12:00:00 +0100": "2026-03-01T11:00:00Z",
		"-1h": "2026-03-04T09:00:00Z", "8:00": "2026-03-04T08:00:00Z", "Yesterday 22:00": "2026-03-03T22:00:00Z",
		"2026-02": "2026-02-01T00:00:00Z", "today": "2026-03-04T00:00:00Z",
		"tomorrow": "2026-03-05T00:00:00Z", "in 2 days": "2026-03-06T10:00:00Z", "2026-3-1": "2026-03-01T00:00:00Z",
		"1.3.2026": "2026-03-01T00:00:00Z", "31/03/2026": "2026-03-31T00:00:00Z", "3/31/2026 8:00": "2026-03-31T08:00:00Z",
		"March 31st, 2026": "2026-03-31T00:00:00Z", "31. mar 2026, 12:00 +01:00": "2026-03-31T11:00:00Z", "May 2026": "2026-05-01T00:00:00Z",
	} {
		at, err := ParseTime(typed, now)
		require.NoError(t, err)
		require.Equal(t, want, at.Format(time.RFC3339Nano), typed)
	}
	for _, bad := range []string{"", "d", "1d2", "1 fortnight", "99999999w", "2026-02-30", "30.2.2026", "1.3.26", "2026-03-01 12:00 CET", "a\nb"} {
		_, err := ParseTime(bad, now)
		require.Equal(t, CodeInvalid, CodeOf(err), bad)
	}
}

func TestPointBeforeThreeDigitsGetsAWarning(t *testing.T) {
	for key, forms := range map[SettingKey]map[string]string{
		SettingSiteMonthlyLimit: {"1.500 MB": "1.500 means 1.5,", "20.000MiB": "write 20000", "0.500 GB": "", "1.5GB": "", "1.500.000": "", "1.5000GB": ""},
		SettingSiteDownload:     {"1.000kbit": "1.000 means 1,"},
		SettingSiteSchedule:     {"08:00-18:00 up=2.048kbit": "write 2048", "08.00-18.00 up=2mbit": ""},
		SettingHistoryAge:       {"1.000h": "write 1000"},
	} {
		spec, _ := Spec(key)
		for typed, want := range forms {
			require.Contains(t, spec.Warning(typed), want, typed)
			require.Equal(t, want == "", spec.Warning(typed) == "", typed)
		}
	}
}

func TestInvalidNamesGetASpelling(t *testing.T) {
	for typed, want := range map[string]string{
		"München": "write Muenchen:", "Main Street 12": "write Main-Street-12:", "Łódź - St John's": "write Lodz-St-Johns:",
		"Überseering/Süd ": "write Ueberseering-Sued:", "Москва": "use 1 to 128 of the letters a to z", "": "use 1 to",
	} {
		var e *Error
		require.ErrorAs(t, CheckLabels(map[string]string{"site": typed}), &e)
		require.Contains(t, e.Hint, want)
	}
}

// FuzzValues: the portable form of a value means the same as the value, and is portable itself.
func FuzzValues(f *testing.F) {
	for _, seed := range []string{"1 MB/s", "1d12h", "2GB", "1,5GB", "1.500.000", "unlimited", "saturday 02:00-05:00", "8:00-18:00 up=1Mbps", "a=b region:eu", "2026-03-01 12:00"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = ParseTime(text, time.Time{})
		for _, key := range []SettingKey{SettingDebug, SettingSeedRatio, SettingSiteDownload, SettingHistoryAge, SettingAgentMirror, SettingSiteMonthlyLimit, SettingWindows, SettingSiteSchedule, SettingPoolMembers} {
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
