package rollouts

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

// A rollout with waves halts by default when a version fails, also in its last wave, and never
// before the failures that its success threshold allows.
func TestStagedRolloutsHaltByDefault(t *testing.T) {
	for args, want := range map[string]int{
		"":                                0,
		"--wave 1":                        10,
		"--region-order eu,us":            10,
		"--wave 1 --success-threshold 75": 25,
		"--wave 1 --success-threshold 95": 10,
		"--wave 1 --max-failure-ratio 0":  0,
		"--wave 1 --max-failure-ratio 5":  5,
		"--max-failure-ratio 5":           5,
	} {
		cmd, flags := &cobra.Command{}, planFlags{}
		flags.add(cmd)
		require.NoError(t, cmd.ParseFlags(strings.Fields(args)))
		plan, err := flags.plan()
		require.NoError(t, err)
		require.Equal(t, want, plan.MaxFailurePercent, args)
	}
}

func TestPlansAsPeopleWriteThem(t *testing.T) {
	var warnings strings.Builder
	cmd, flags := &cobra.Command{}, planFlags{}
	cmd.SetErr(&warnings)
	flags.add(cmd)
	require.NoError(t, cmd.ParseFlags([]string{
		"--wave", "ring=canary, 25 %, 25%", "--gate", "power=false, load=150%, disk=2",
		"--window", "sat 02:00-05:00; sun 03:00-05:00", "--retry", "net=3",
	}))
	plan, err := flags.plan()
	require.NoError(t, err)
	require.Len(t, plan.Waves, 3)
	require.Len(t, plan.Windows, 2)
	require.Equal(t, api.Gates{LoadPercent: 150, DiskFree: 2}, plan.Gates)
	require.Regexp(t, `(?s)adds no agents.*means 2 bytes.*error class "net"`, warnings.String())
}

func TestWindowThatOpensAfterTheRolloutsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // its clock starts on Saturday, 1 January 2000
		for window, want := range map[string]string{
			"third tuesday 02:00-05:00 Europe/Berlin":  "2000-01-18 02:00 CET",
			"second tuesday 02:00-05:00":               "",
			"third tuesday 02:00-05:00; sun 3:00-4:00": "",
			"last friday 22:00-04:00":                  "", // still open from the evening before
		} {
			var warnings strings.Builder
			cmd, flags := &cobra.Command{}, planFlags{}
			cmd.SetErr(&warnings)
			flags.add(cmd)
			require.NoError(t, cmd.ParseFlags([]string{"--window", window}))
			_, err := flags.plan()
			require.NoError(t, err)
			require.Contains(t, warnings.String(), want)
			require.Equal(t, want == "", warnings.Len() == 0, window)
		}
	})
}

// On 28 March 2027 the clocks of Berlin go from 02:00 to 03:00.
func TestFirstOpeningWhenTheClocksSkipAnHour(t *testing.T) {
	saturday := time.Date(2027, time.March, 27, 12, 0, 0, 0, time.UTC)
	for window, want := range map[string]string{
		"sun 02:00-05:00 Europe/Berlin": "2027-03-28 03:00 CEST",
		"sun 02:00-03:00 Europe/Berlin": "2027-04-04 02:00 CEST",
	} {
		windows, err := cli.WindowsFlag([]string{window})
		require.NoError(t, err)
		require.Equal(t, want, firstOpening(windows, saturday).Format("2006-01-02 15:04 MST"), window)
	}
}
