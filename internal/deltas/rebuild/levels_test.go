package rebuild_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/deltas/rebuild"
	"redflag/internal/testing/tier"
)

// releasedCoders is how many coders 1.1.0 has. It refuses a delta with a probe for any other.
const releasedCoders = 18

var allLevels = rebuild.Options{Version: rebuild.Version, AllLevels: true}

func TestDebsOfAllLevelsGetSmallDeltas(t *testing.T) {
	tier.Programs(t, "dpkg-deb", "xz")
	old, fresh := versions(t, 200_000)
	for _, level := range tier.Size([]int{5, 9}, []int{0, 4, 5, 9}, []int{0, 1, 2, 3, 4, 5, 7, 8, 9}) {
		result := packed(t, fresh, "rm root/usr/*z;"+fmt.Sprintf(dpkgDeb, fmt.Sprint("-Zxz -z", level)))
		made, d := madeFrom(t, installed(old[:len(old)/2]), result, allLevels)
		require.Less(t, len(d), len(result)/8, level)
		require.NoError(t, rebuild.Check(t.Context(), made.Probes), level)
		require.True(t, slices.ContainsFunc(made.Probes, func(p rebuild.Probe) bool { return p.Coder >= releasedCoders }), level)
		require.Equal(t, rebuild.VersionProbes, made.Version, "earlier agents check no probes")
		require.True(t, rebuild.OnlyForSome(made.Probes), level)
	}
}

func TestOtherLevelsComeOnlyWithAProbe(t *testing.T) {
	old, fresh := versions(t, 100_000)
	base, result := piped(t, old, "xz", "-9", "-T1"), piped(t, fresh, "xz", "-9", "-T1")
	_, d := madeFrom(t, rebuild.File(section(base)), result, allLevels)
	require.Less(t, len(d), len(result)/8)

	require.EqualValues(t, len(result), probed(t, result, today, asItIs).Closed, "a payload has no probes")
	require.EqualValues(t, len(result), probed(t, result, rebuild.Options{AllLevels: true}, asItIs).Closed, "the first agents check none")
	require.EqualValues(t, len(result), probed(t, result, allLevels, noPrograms).Closed, "a node without xz makes none")

	usual := piped(t, fresh, "xz", "-6", "-T2")
	_, want := madeFrom(t, rebuild.File(section(base)), usual, today)
	_, got := madeFrom(t, rebuild.File(section(base)), usual, allLevels)
	require.Equal(t, want, got, "earlier agents keep their deltas")
}
