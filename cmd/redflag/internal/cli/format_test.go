package cli

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestFormats(t *testing.T) {
	require.Equal(t, "2026-03-01T11:00:00Z", Stamp(time.Date(2026, 3, 1, 12, 0, 0, 0, time.FixedZone("", 3600))))
	require.Equal(t, []string{"1.25ms", "4.2s", "3m20s"}, []string{Span(1251 * time.Microsecond), Span(4213 * time.Millisecond), Span(200_100 * time.Millisecond)})
	require.Equal(t, []string{"-", "16.1kbit", "1.23mbit"}, []string{RateOf(0), RateOf(16_090), RateOf(1_234_567)})
}

func TestExemptionIsStoredInTheFormOfReleasedVersions(t *testing.T) {
	freeze, _ := api.Spec(api.SettingFreeze)
	for _, typed := range []string{"exempt", " Exempt", ";"} {
		value, err := SettingValue(freeze, typed)
		require.NoError(t, err)
		require.Equal(t, ";", value)
	}
	require.Equal(t, "exempt", SettingText(freeze.Key, ";"))
	windows, _ := api.Spec(api.SettingWindows)
	value, err := SettingValue(windows, "exempt")
	require.NoError(t, err)
	require.Equal(t, "exempt", value, "windows do not add up")
}
