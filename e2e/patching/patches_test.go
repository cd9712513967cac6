//go:build linux

package patching

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/testing/testwait"
	"redflag/internal/testing/tier"
)

// TestPatchSetNeedsBothSignatures approves packages that the machine's own keys do not sign,
// and installs an older set after a newer one.
func TestPatchSetNeedsBothSignatures(t *testing.T) {
	t.Parallel()
	r := harness.NewPrivateRoot(t)
	s := harness.NewPatchSource(t, r)
	s.Release("1.0", harness.Deb{Name: "safe"})
	s.Use(r)
	r.Must("apt-get -q update && apt-get -qy install safe")
	s.Release("2.0", harness.Deb{Name: "safe"})
	r.Must("apt-get -q update")
	r.Scan()
	s.Approve("2026.5", "--to", "agent:"+r.Agent, "--rehearse-within", "0s")
	s.Release("2.1", harness.Deb{Name: "safe"})
	r.Must("apt-get -q update")
	r.Scan()
	s.Approve("2026.8", "--to", "agent:"+r.Agent, "--rehearse-within", "0s")
	s.NewKey()
	s.Index()
	s.Approve("2026.9", "--to", "agent:"+r.Agent)
	got := r.RollOut("patches", "2026.9")
	require.Equal(t, "failed", got.State)
	require.Contains(t, got.Failure.Message, "signatures")
	require.EqualValues(t, "verify", got.Failure.Class, "another try would not help")
	require.Equal(t, "1.0 install ok installed", r.Dpkg("safe"))

	r.WantState("succeeded", r.RollOut("patches", "2026.8"))
	require.Equal(t, "2.1 install ok installed", r.Dpkg("safe"))
	r.WantState("succeeded", r.RollOut("patches", "2026.5")) // patch sets have no order, and a newer version of the package is installed
	require.Equal(t, "2.1 install ok installed", r.Dpkg("safe"))
}

// TestPatchSetRollback fetches a patch set ahead, installs it, and returns to the versions before.
func TestPatchSetRollback(t *testing.T) {
	t.Parallel()
	r := harness.NewPrivateRoot(t)
	s := harness.NewPatchSource(t, r)
	s.Release("1.0", harness.Deb{Name: "tool"})
	s.Use(r)
	r.Must("apt-get -q update && apt-get -qy install tool")
	s.Release("2.0", harness.Deb{Name: "tool"})
	r.Must("apt-get -q update")
	r.Scan()
	s.Approve("2026.7", "--to", "agent:"+r.Agent)
	ahead := r.Finish("patches", "prefetch", "2026.7", "--to", "agent:"+r.Agent, "--no-retry")
	r.WantState("succeeded", r.CommandOf(ahead, r.Agent))
	require.Equal(t, "1.0 install ok installed", r.Dpkg("tool"))
	sum, err := exec.Command("sha256sum", s.Pool("tool", "2.0")).Output()
	require.NoError(t, err)
	require.NotEmpty(t, r.Must("find /var/lib/redflag-agent/mirror -name '"+string(sum[:64])+"*'"))
	r.WantState("succeeded", r.RollOut("patches", "2026.7"))
	require.Equal(t, "2.0 install ok installed", r.Dpkg("tool"))
	upgraded := regexp.MustCompile(`install patches 2026\.7: succeeded .*\n +tool:\w+ 1\.0 -> 2\.0`)
	r.Within(time.Minute+testwait.Patience, "the history has the upgrade", func() bool { // an agent's first list may take a minute
		return upgraded.MatchString(r.Run("agents", "show", r.Agent))
	})
	rollBackPatches(r)
	require.Equal(t, "1.0 install ok installed", r.Dpkg("tool"))
}

// TestPatchSetInstallsWithoutANode fetches ahead while an application holds the machine. When it lets go,
// neither the node nor the package is to be had. The package is larger than the mirror. In the long form the
// agent restarts too, and then waits two minutes for a node.
func TestPatchSetInstallsWithoutANode(t *testing.T) {
	t.Parallel()
	harness.NeedPrivateRoots(t)
	m := harness.NewMesh(t)
	node := m.Found()
	r := harness.NewPrivateRootOf(m)
	s := harness.NewPatchSource(t, r)
	s.Release("1.0", harness.Deb{Name: "charts"})
	s.Use(r)
	r.Must("apt-get -q update && apt-get -qy install charts")
	s.Release("2.0", harness.Deb{Name: "charts", Files: map[string]string{"usr/share/charts/data": string(harness.Random(1, 3<<20))}})
	m.Run("settings", "set", "agent.mirror_quota=1MiB")
	r.Must("apt-get -q update")
	r.Scan()
	s.Approve("2026.9", "--to", "agent:"+r.Agent, "--rehearse-within", "0s")
	r.Must("redflag agent hold --for 1h")
	m.Run("rollout", "create", "2026.9", "--to", "all", "--fetch-ahead", "--rollout-id", "r1")
	m.Eventually("the machine is ready", func() bool { return strings.Contains(m.Run("rollout", "show", "r1"), "ready to change: 1 of 1") })
	require.Equal(t, "1.0 install ok installed", r.Dpkg("charts"))
	// The node counts the machine as ready before its answer has arrived there.
	m.Eventually("the agent has stored that it may begin alone", func() bool {
		return strings.Contains(r.Read("var/lib/redflag-agent/journal.db"), `"alone":true`)
	})

	node.Kill()
	require.NoError(t, os.Remove(s.Pool("charts", "2.0")))
	patience := testwait.Patience
	if tier.Long() {
		r.Must("kill -9 $(cat /run/agent.pid)")
		patience += 2 * time.Minute
	}
	r.Must("redflag agent hold --release")
	m.Within(patience, "the package is upgraded", func() bool { return r.Dpkg("charts") == "2.0 install ok installed" })
	node.Start()
	m.Retry("the node is back", "rollout", "show", "r1")
	require.Equal(t, 1, m.AwaitRollout("r1").Counts["succeeded"])
}

// TestPolicyDownloadsBeforeTheWindow has a package that is larger than the machine's mirror.
func TestPolicyDownloadsBeforeTheWindow(t *testing.T) {
	t.Parallel()
	harness.NeedPrivateRoots(t)
	m := harness.NewMesh(t)
	m.Found()
	r := harness.NewPrivateRootOf(m)
	s := harness.NewPatchSource(t, r)
	s.Release("1.0", harness.Deb{Name: "charts"})
	s.Use(r)
	r.Must("apt-get -q update && apt-get -qy install charts")
	s.Release("2.0", harness.Deb{Name: "charts", Files: map[string]string{"usr/share/charts/data": string(harness.Random(1, 3<<20))}})
	m.Run("settings", "set", "agent.mirror_quota=1MiB", "maintenance.windows="+time.Now().AddDate(0, 0, 3).Weekday().String()+" 02:00-05:00 UTC")
	r.Must("apt-get -q update")
	r.Scan()
	const rules = "when: daily UTC\nscan: false\nreboot: never\nrehearse-within: 0s\ndownload-early: true\n"
	require.NoError(t, os.WriteFile(m.Path("early.yaml"), []byte(rules), 0o600))
	m.Run("patches", "run", "-f", m.Path("early.yaml"), "--keys", m.DelegatePatchSets("timer", "*-early"))
	id := regexp.MustCompile(`\S+-early`).FindString(m.Run("rollout", "list"))

	m.Eventually("the machine is ready", func() bool { return strings.Contains(m.Run("rollout", "show", id), "ready to change: 1 of 1") })
	sum, err := exec.Command("sha256sum", s.Pool("charts", "2.0")).Output()
	require.NoError(t, err)
	require.NotEmpty(t, r.Must("find /var/lib/redflag-agent/mirror -name '"+string(sum[:64])+"*'"))
	require.Equal(t, "1.0 install ok installed", r.Dpkg("charts"))

	m.Run("settings", "set", "maintenance.windows=daily 00:00-24:00")
	require.Equal(t, 1, m.AwaitRollout(id).Counts["succeeded"])
	require.Equal(t, "2.0 install ok installed", r.Dpkg("charts"))
	var done harness.Transfer
	m.RunJSON(&done, "rollout", "show", id)
	require.Less(t, done.Fetched(), int64(4<<20), "the package is downloaded once")
}

// rollBackPatches returns the machine to the versions before its patch set.
func rollBackPatches(r *harness.PrivateRoot) {
	r.T.Helper()
	r.WantState("succeeded", r.RollBack("patches", "--no-retry"))
}
