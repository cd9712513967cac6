package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
)

func TestEveryDurationFlagTakesDays(t *testing.T) {
	flags := 0
	eachFlag(newRoot(), func(f *pflag.Flag) {
		if f.Value.Type() == "duration" {
			flags++
			require.NoError(t, f.Value.Set("1d"), f.Name)
			require.Equal(t, "24h0m0s", f.Value.String(), f.Name)
		}
	})
	require.Greater(t, flags, 10)
}

func TestCommandsHaveNoParsersOfTheirOwn(t *testing.T) {
	files, err := filepath.Glob("*.go")
	require.NoError(t, err)
	for _, file := range files {
		source, err := os.ReadFile(file)
		require.NoError(t, err)
		if !strings.HasSuffix(file, "_test.go") && strings.Contains(string(source), "time.Parse") {
			t.Errorf("%s: use api.ParseDuration or api.ParseTime", file)
		}
	}
}

func TestFormats(t *testing.T) {
	require.Equal(t, "2026-03-01T11:00:00Z", stamp(time.Date(2026, 3, 1, 12, 0, 0, 0, time.FixedZone("", 3600))))
	require.Equal(t, []string{"1.25ms", "4.2s", "3m20s"}, []string{span(1251 * time.Microsecond), span(4213 * time.Millisecond), span(200_100 * time.Millisecond)})
	require.Equal(t, []string{"-", "16.1kbit", "1.23mbit"}, []string{rateOf(0), rateOf(16_090), rateOf(1_234_567)})
}
