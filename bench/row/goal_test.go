package row

import (
	"math"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMissed(t *testing.T) {
	for goal, values := range map[string]struct{ met, missed float64 }{
		"≤ 1,500": {1500, 1501}, "< 100": {99.9, 100}, "≥ 0.8": {0.8, 0.79}, "0": {0, 1}, "≤ 1": {0, math.NaN()},
	} {
		require.False(t, Row{Value: values.met, Goal: goal}.Missed(), goal)
		require.True(t, Row{Value: values.missed, Goal: goal}.Missed(), goal)
	}
	require.False(t, Row{Value: 1}.Missed())
	require.True(t, Row{Goal: "about 0"}.Missed())
	require.True(t, Row{Goal: "≤ few"}.Missed())
}

func TestAMissedGoalFailsATestButNotABenchmark(t *testing.T) {
	t.Setenv(Env, "")
	require.NoError(t, Check("copies", 1, "", "≤ 1"))
	require.EqualError(t, Check("copies", 2, "", "≤ 1"), "copies: 2 misses the goal ≤ 1")

	rows := filepath.Join(t.TempDir(), "rows")
	t.Setenv(Env, rows)
	require.NoError(t, Check("copies", 2, "", "≤ 1"))
	require.FileExists(t, rows)
}
