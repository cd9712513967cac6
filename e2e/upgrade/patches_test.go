//go:build linux

package upgrade

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// lastWithoutUndo is 1.0.0. Its agents record no steps that undo a patch set, and keep configuration files in another form.
const lastWithoutUndo = "df8abc3d"

// TestAgentRollsBackWhatAReleasedOneInstalled upgrades the node and the agent between the installs and their rollbacks.
func TestAgentRollsBackWhatAReleasedOneInstalled(t *testing.T) {
	t.Parallel()
	harness.NeedPrivateRoots(t)
	m := harness.NewMesh(t)
	today := m.Bin
	m.Bin = harness.ReleasedBinary(t, lastWithoutUndo)
	m.Found()
	r := harness.NewPrivateRootOf(m)
	s := harness.NewPatchSource(t, r)
	s.Release("1.0", harness.Deb{Name: "shop"})
	s.Use(r)
	r.Must("apt-get -q update && apt-get -qy install shop")
	require.NoError(t, os.Remove(s.Pool("shop", "1.0")))
	s.Release("2.0", harness.Deb{Name: "shop", Depends: "added"}, harness.Deb{Name: "added"})
	r.Must("apt-get -q update")
	r.Scan()
	s.Approve("2027.1", "--to", "all")
	r.Succeeds("patches", "2027.1")
	for _, version := range []string{"1.0", "2.0"} {
		r.Publish(r.Pack(harness.Deb{Name: "till", Version: version, Conffile: "of " + version}), "till", version, "--type", "deb")
		r.Succeeds("till", version)
	}
	const installed = `dpkg-query --show --showformat='${Package}=${Version} '; cat /etc/till.conf`
	require.Equal(t, "added=2.0 shop=2.0 till=2.0 of 2.0", r.Must(installed))

	upgradeNode(m, today)
	m.Run("publish", today, "--name", "redflag", "--version", "9.0.0", "--type", "self", "--zstd", "0")
	r.WantState("succeeded", m.CommandOf(m.Finish("agents", "update", "--version", "9.0.0", "--to", "all"), r.Agent))
	require.Equal(t, versionOf(m), m.AgentView(r.Agent).Presence.Version)
	for _, artifact := range []string{"till", "patches"} {
		r.WantState("succeeded", r.RollBack(artifact, "--no-retry"))
	}
	require.Equal(t, "shop=1.0 till=1.0 of 1.0", r.Must(installed))
}
