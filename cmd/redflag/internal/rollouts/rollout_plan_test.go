package rollouts

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"redflag/api"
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
