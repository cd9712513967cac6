package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"redflag/cmd/redflag/internal/cli"
)

func TestEveryDurationFlagTakesDays(t *testing.T) {
	flags := 0
	cli.EachFlag(newRoot(), func(f *pflag.Flag) {
		if f.Value.Type() == "duration" {
			flags++
			require.NoError(t, f.Value.Set("1d"), f.Name)
			require.Equal(t, "24h0m0s", f.Value.String(), f.Name)
		}
	})
	require.Greater(t, flags, 10)
}

func TestCommandsHaveNoParsersOfTheirOwn(t *testing.T) {
	files, err := filepath.Glob("internal/*/*.go")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		source, err := os.ReadFile(file)
		require.NoError(t, err)
		if !strings.HasSuffix(file, "_test.go") && strings.Contains(string(source), "time.Parse") {
			t.Errorf("%s: use api.ParseDuration or cli.ParseTime", file)
		}
		// cli/zone.go adds this computer's zone, and the months of reports are those of UTC.
		mayReadUTC := slices.Contains([]string{"internal/cli/zone.go", "internal/patches/dates.go"}, filepath.ToSlash(file))
		if !mayReadUTC && !strings.HasSuffix(file, "_test.go") && strings.Contains(string(source), "api.ParseTime(") {
			t.Errorf("%s: use cli.ParseTime, which knows this computer's zone", file)
		}
	}
}
