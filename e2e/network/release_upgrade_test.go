//go:build linux

package network

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/netlab"
)

// cutPower is a package's script that kills the agent, the processes between the agent and the script, and itself.
const cutPower = `mv /run/preinst /run/power-was-cut
pid=$$ all=$$
until test $pid = $(cat /run/agent.pid); do
  pid=$(awk '$1 == "PPid:" { print $2 }' /proc/$pid/status)
  test $pid -gt 1 || exit 1
  all="$all $pid"
done
trap '' HUP
kill -KILL $(printf '%s\n' $all | tac)`

// TestReleaseUpgradeOfASite takes three machines behind one router from Debian 12 to 13. One is killed during dpkg.
func TestReleaseUpgradeOfASite(t *testing.T) {
	t.Parallel()
	harness.NeedPrivateRoots(t)
	m := newSiteMesh(t)
	sendRealPackets(t, m.Operator)
	m.sites["shop"] = harness.Must(m.internet.Router(netlab.Link{Up: 10_000_000, Down: 40_000_000}))
	sources := []harness.SourcesFile{harness.OneLine, harness.Deb822, harness.OneLine}
	var tills []*harness.PrivateRoot
	for i := range sources {
		host := harness.Must(m.sites["shop"].Host(netlab.Link{}))
		tills = append(tills, harness.NewPrivateSystem(m.Mesh, host, "/", fmt.Sprint("shop", i+1)))
	}
	const size = 12 << 20
	origin := harness.Must(m.internet.Host(netlab.Link{}))
	debian := harness.NewSmallDebian(tills[0], harness.Listen(t, origin, origin.IP+":8080"), size)
	for i, till := range tills {
		debian.Install(till, sources[i])
	}
	m.Run("rollout", "create", "--kind", "scan", "--to", "all", "--no-retry", "--watch")

	var preview struct {
		Estimate api.Price `json:"price"`
	}
	m.RunJSON(&preview, "patches", "approve", "13", "--release", "trixie", "--dry-run")
	require.Len(t, preview.Estimate.Sites, 1)
	debian.Approve("13", "--release", "trixie", "--reboot", "never")

	killed := tills[1]
	killed.Write("/run/preinst", cutPower, 0o644)
	crossed := m.crossing("shop", size)
	before := m.routed("shop")
	m.Run("rollout", "create", "13", "--to", "all", "--no-retry", "--watch")
	copies, _ := crossed()
	paid := m.routed("shop") - before
	t.Logf("%.3f copies down; price %d bytes, paid %d", copies, preview.Estimate.Bytes, paid)

	require.FileExists(t, killed.Path("/run/power-was-cut"))
	require.Equal(t, "2", killed.Must(`grep -c '"agent started"' /var/log/agent.log`))
	for i, till := range tills {
		debian.RequireUpgraded(till, sources[i])
	}
	require.LessOrEqual(t, copies, mostCopies)
	require.InEpsilon(t, paid, preview.Estimate.Bytes, 0.2)
}
