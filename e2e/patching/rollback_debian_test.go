//go:build linux

package patching

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/tier"
)

// upgradeTime limits one run of dpkg over all updates.
const upgradeTime = 10 * time.Minute

// editConffiles appends an empty line, which every format accepts, to each configuration file, and counts them.
const editConffiles = `dpkg-query --show --showformat='${Conffiles}\n' | while read -r file rest; do
  test ! -f "$file" || { echo >> "$file"; echo "$file"; }
done | wc -l`

// listState prints the versions, marks, configuration files and other files of all packages, and the copies beside
// configuration files. Of what scripts generate, it has only the authorities that the machine trusts.
const listState = `set -e
dpkg-query --show --showformat='${binary:Package} ${Version} ${Status}\n${Conffiles}\n'
cat /etc/ca-certificates.conf; md5sum /etc/ssl/certs/ca-certificates.crt
apt-mark showauto | sed 's/^/automatic /'
copies() { for file in $(grep -h ^/etc/ /var/lib/dpkg/info/*.list); do printf '%s\n' "$file".dpkg-* "$file".rollback.*; done | grep -vF '*'; }
{ cat /var/lib/dpkg/info/*.list; copies; } | sort -u | grep -Ev '^/(proc|sys|dev|run)(/|$)' > /tmp/paths
cat /tmp/paths
xargs -d '\n' stat -c '%N %A %U:%G' < /tmp/paths 2>&1 || :
while read -r file; do test -L "$file" || printf '%s\n' "$file"; done < /tmp/paths | xargs -d '\n' md5sum 2>/dev/null || :`

// stateOf returns the sorted lines of listState.
func stateOf(r *harness.PrivateRoot) []string {
	r.T.Helper()
	return slices.Sorted(strings.SplitSeq(r.Must(listState), "\n"))
}

// differences returns the lines that only one of two results of stateOf has.
func differences(want, got []string) (lines []string) {
	add := func(sign string, these, others []string) {
		for _, line := range these {
			if _, found := slices.BinarySearch(others, line); !found {
				lines = append(lines, sign+line+"\n")
			}
		}
	}
	add("- ", want, got)
	add("+ ", got, want)
	return lines
}

// upgradeByHand installs all updates with apt, and returns the configuration files about which dpkg would have asked.
func upgradeByHand(r *harness.PrivateRoot) string {
	r.T.Helper()
	r.Must(`{ DEBIAN_FRONTEND=noninteractive apt-get -qy --with-new-pkgs -o Dpkg::Options::=--force-confold upgrade; echo "apt ends with $?"; } > /tmp/log 2>&1 &`)
	r.Within(upgradeTime, "apt ends", func() bool { return strings.Contains(r.Read("/tmp/log"), "apt ends with") })
	require.Contains(r.T, r.Read("/tmp/log"), "apt ends with 0")
	return r.Must("grep '^Configuration file' /tmp/log | sort")
}

// TestRollbackOfRealUpdates is TestRollbackIsTheInverse of agent/install with the pending updates of a Debian server whose
// configuration files are all edited. The source has none of the previous versions.
func TestRollbackOfRealUpdates(t *testing.T) {
	tier.Release(t, "downloads and installs a Debian server")
	harness.NeedPrivateRoots(t)
	tier.Programs(t, "mmdebstrap")
	build := exec.Command(harness.Must(filepath.Abs("testdata/server.sh")))
	build.Dir = t.TempDir()
	out, err := build.CombinedOutput()
	require.NoError(t, err, "%s", out)
	pending := harness.Must(filepath.Glob(build.Dir + "/new/*.deb"))
	require.GreaterOrEqual(t, len(pending), 10, "this needs Debian with its security archive, and apt-get update")

	m := harness.NewMesh(t)
	m.Found()
	r := harness.NewPrivateSystem(m, nil, build.Dir+"/root", "server", "--swarm-listen", "127.0.0.1:0")
	twin := harness.NewPrivateSystem(m, nil, build.Dir+"/root", "twin", "--swarm-listen", "127.0.0.1:0")
	s := harness.NewPatchSource(t, r)
	s.Sh("cp " + build.Dir + "/new/*.deb www/pool")
	s.Index()
	for _, machine := range []*harness.PrivateRoot{r, twin} {
		s.Use(machine)
		machine.Must("apt-get -q update")
		t.Logf("%s: %s configuration files edited", machine.Agent, machine.Must(editConffiles))
	}
	before := stateOf(r)
	r.Scan()
	plan := r.Preview("2027.1", "--to", "agent:server").Rehearsal.Answers[0].Result
	require.True(t, plan.Saves)
	require.Empty(t, plan.Unsaved)
	r.Approve("2027.1", "--to", "agent:server", "--reboot", "never")
	succeeds := func(args ...string) harness.Command {
		var made harness.Rollout
		m.RunJSON(&made, append([]string{"rollout", "create", "patches", "--to", "agent:server", "--no-retry"}, args...)...)
		m.Within(upgradeTime, "the rollout ends", func() bool {
			m.RunJSON(&made, "rollout", "show", made.ID)
			return made.State == "done"
		})
		c := m.CommandOf(made, r.Agent)
		r.WantState("succeeded", c)
		return c
	}
	require.Len(t, pending, succeeds("--version", "2027.1").Log.Patches.Installed)
	t.Logf("%d updates installed; the state has %d lines, and its diff %d", len(pending), len(before), len(differences(before, stateOf(r))))

	succeeds("--rollback")
	require.Empty(t, differences(before, stateOf(r)), "after the rollback")

	questions := upgradeByHand(twin)
	t.Logf("the next upgrade asks about:\n%s", questions)
	require.Equal(t, questions, upgradeByHand(r))
	require.Empty(t, differences(stateOf(twin), stateOf(r)), "after the next upgrade")
}
