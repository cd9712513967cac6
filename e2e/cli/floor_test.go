package cli

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/compat"
	"redflag/e2e/harness"
)

// foundedBy returns a mesh with one node of a release, and today's CLI.
func foundedBy(t *testing.T, release string) (m *harness.Mesh, itsCLI string) {
	t.Helper()
	m = harness.NewMesh(t)
	today := m.Bin
	itsCLI = harness.ReleasedBinary(t, release)
	m.Bin = itsCLI
	m.First = m.Node("n1", "eu")
	m.Retry("the first node founds a cluster", "keys", "init")
	m.Bin = today
	return m, itsCLI
}

func TestCLIWorksWithTheLastRelease(t *testing.T) {
	t.Parallel()
	m, _ := foundedBy(t, compat.Newest)
	m.Run("settings", "set", "poll.idle=77s")
	require.Contains(t, m.Run("settings", "--json"), "77s")
	m.Run("operator", "create", "shop", "--role", "viewer", "--scope", "region:eu", "--out", m.Path("shop.json"))
	m.Run("agents", "--credential", m.Path("shop.json"))
}

func TestCLIOnlyHelpsToUpgradeAnEarlierRelease(t *testing.T) {
	t.Parallel()
	m, itsCLI := foundedBy(t, compat.First)
	for _, args := range [][]string{{"settings", "set", "poll.idle=77s"}, {"status"}, {"token", "create"}, {"keys", "renew", "--yes"}} {
		_, said, err := m.Try(args...)
		require.EqualError(t, err, "exit status 6", args)
		require.Contains(t, said, "next: upgrade all nodes first", args)
	}
	require.Contains(t, m.Run("nodes"), "n1")
	shown, _, _ := m.Try("health", "--all") // a new cluster may have warnings
	require.Contains(t, shown, "n1")
	require.Contains(t, shown, "Whether all is well is not known")
	m.Run("snapshot", "save", m.Path("state.snapshot"))

	m.Bin = itsCLI
	require.NotContains(t, m.Run("settings", "--json"), "77s")
}
