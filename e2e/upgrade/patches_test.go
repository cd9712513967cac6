//go:build linux

package upgrade

import (
	"net"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// lastWithoutContact is 1.0.0, whose agents neither confirm a patch set by contact nor record its inverse.
const lastWithoutContact = "df8abc3d"

// lastWithoutRepairs is 1.1.0, whose agents do not know the check of services.
const lastWithoutRepairs = "f9356806"

// TestReleasedAgentInstallsAPatchSet approves the set with this version. After its upgrade, the agent rolls the set back
// from the records of the released one.
func TestReleasedAgentInstallsAPatchSet(t *testing.T) {
	t.Parallel()
	harness.NeedPrivateRoots(t)
	binary := harness.ReleasedBinary(t, lastWithoutContact)
	m := harness.NewMesh(t)
	m.Found()
	old := *m
	old.Bin = binary
	r := harness.NewPrivateRootOf(&old)
	r.Mesh = m
	s := harness.NewPatchSource(t, r)
	s.Release("1.0", harness.Deb{Name: "shop"})
	s.Use(r)
	r.Must("apt-get -q update && apt-get -qy install shop")
	require.NoError(t, os.Remove(s.Pool("shop", "1.0")))
	s.Release("2.0", harness.Deb{Name: "shop", Depends: "added"}, harness.Deb{Name: "added"})
	r.Must("apt-get -q update")
	r.Scan()
	s.Approve("2027.1", "--to", "all")
	require.Contains(t, string(harness.Must(os.ReadFile(m.Path("keys", "targets.json")))), `"contact_within"`)
	runs := func() string {
		var a harness.AgentView
		m.RunJSON(&a, "agents", "show", r.Agent)
		return a.Presence.Version
	}
	const installed = `dpkg-query --show --showformat='${Package}=${Version} '`
	r.Succeeds("patches", "2027.1")
	require.Equal(t, "added=2.0 shop=2.0", r.Must(installed))
	require.Equal(t, strings.Fields(old.Run("version"))[1], runs())

	m.Run("publish", m.Bin, "--name", "redflag", "--version", "9.0.0", "--type", "self", "--zstd", "0")
	r.WantState("succeeded", m.CommandOf(m.Finish("agents", "update", "--version", "9.0.0", "--to", "all"), r.Agent))
	require.Equal(t, strings.Fields(m.Run("version"))[1], runs())
	r.WantState("succeeded", m.CommandOf(m.Finish("rollout", "create", "patches", "--rollback", "--to", "all", "--no-retry"), r.Agent))
	require.Equal(t, "shop=1.0", r.Must(installed))
}

// TestReleasedAgentInstallsTheSetOfANewPolicy has a policy with the check of services, which its timer's key signs.
func TestReleasedAgentInstallsTheSetOfANewPolicy(t *testing.T) {
	t.Parallel()
	harness.NeedPrivateRoots(t)
	m := harness.NewMesh(t)
	old := *m
	old.Bin = harness.ReleasedBinary(t, lastWithoutRepairs)
	old.First = m.Found()
	r := harness.NewPrivateRootOf(&old)
	r.Mesh = m
	s := harness.NewPatchSource(t, r)
	s.Release("1.0", harness.Deb{Name: "shop"})
	s.Use(r)
	r.Must("apt-get -q update && apt-get -qy install shop")
	s.Release("2.0", harness.Deb{Name: "shop"})
	r.Must("apt-get -q update")
	r.Scan()

	setup := m.Path("setup")
	m.Run("patches", "setup", "--yes", "--out", setup, "--canary", r.Agent, "--sources", s.Host, "--soak", "1s", "--window", "daily 00:00-24:00")
	m.Run("patches", "run", "-f", setup+"/monthly.yaml", "--keys", setup+"/timer", "--credential", setup+"/timer/operator.json")
	m.Eventually("the agent installs the set", func() bool { return strings.Contains(m.Run("commands", "--artifact", "patches"), "succeeded") })
	require.Equal(t, "2.0 install ok installed", r.Dpkg("shop"))
	r.Must("grep -rq check_services /var/lib/redflag-agent")
}

// TestReleasedAgentRejectsAReleaseUpgrade shows the agent such a set in a rehearsal, because nodes do not send it the install.
func TestReleasedAgentRejectsAReleaseUpgrade(t *testing.T) {
	t.Parallel()
	harness.NeedPrivateRoots(t)
	binary := harness.ReleasedBinary(t, lastWithoutContact)
	m := harness.NewMesh(t)
	m.Found()
	old := *m
	old.Bin = binary
	r := harness.NewPrivateRootOf(&old)
	r.Mesh = m
	harness.NewSmallDebian(r, harness.Must(net.Listen("tcp", "127.0.0.1:0")), 1000).Install(r, harness.OneLine)
	r.Scan()
	before := r.AptState()
	_, output, err := m.Try("patches", "approve", "13", "--release", "trixie", "--yes")
	require.Error(t, err, output)
	require.Contains(t, output, "too old for a release upgrade")
	require.Equal(t, before, r.AptState())
}
