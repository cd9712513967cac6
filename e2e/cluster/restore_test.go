//go:build linux

package cluster

import (
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
)

// later is something that happens between a backup and the loss of all nodes.
type later struct {
	what string
	do   func()
	// mend is what the operator does about it in the restored cluster, and what must hold then.
	mend func()
}

// worstDay is a fleet with a backup. Of its machines, root has a package manager.
type worstDay struct {
	*harness.Mesh
	nodes, agents map[string]*harness.Proc
	root          *harness.PrivateRoot
	source        harness.PatchSource
	halfDone      harness.Rollout
}

// TestTheWorldIsNewerThanTheBackup takes a backup, goes on working, loses every node and restores. The drill in
// docs/operations/backup.md is its short form.
func TestTheWorldIsNewerThanTheBackup(t *testing.T) {
	harness.NeedPrivateRoots(t)
	t.Parallel()
	d := newWorstDay(t)
	file := d.Path("redflag.backup")
	d.Run("backup", file, "--data-dir", d.Path("n1"))
	require.Contains(t, d.Run("backup", "verify", file), "it can be restored, with 2 payloads")
	d.refusesUnreadable(file)

	table := slices.Concat(d.keyChanges(), d.updates(), d.members())
	for _, row := range slices.Backward(table) { // the keys change last, and are mended first
		t.Log("after the backup:", row.what)
		row.do()
	}
	for id, n := range d.nodes {
		n.Kill()
		require.NoError(t, os.RemoveAll(d.Path(id)))
	}

	said := d.Run("restore", file, "--data-dir", d.Path("n1"), "--yes")
	require.Contains(t, said, "all later revocations")
	require.Contains(t, said, "paused     "+d.halfDone.ID)
	d.nodes["n1"].Start()
	d.healthSays("redflag keys renew targets")
	for _, row := range table {
		t.Log("after the restore:", row.what)
		row.mend()
	}

	var events []api.FleetEvent
	d.RunJSON(&events, "events")
	restored := slices.IndexFunc(events, func(e api.FleetEvent) bool { return e.Kind == api.EventClusterRestored })
	require.NotEqual(t, -1, restored)
	d.Run("events", "resolve", strconv.FormatUint(events[restored].ID, 10))
	d.Publish("4", []byte("four"))
	require.Equal(t, map[string]int{"succeeded": 4}, d.RollOut("--version", "4", "--to", "all").Counts)
	for _, id := range []string{"a1", "a2", "late"} {
		require.Equal(t, "four", d.Installed(id))
	}
	require.Equal(t, "four", d.root.Read("var/lib/redflag-agent/artifacts/app/current/app.bin"))
	require.Equal(t, "one", d.Installed("stolen"))
}

func newWorstDay(t *testing.T) *worstDay {
	t.Helper()
	d := &worstDay{Mesh: harness.NewMesh(t), agents: map[string]*harness.Proc{}}
	d.Env = []string{"REDFLAG_PASSPHRASE=a backup is kept away from the nodes"}
	d.nodes = d.Cluster()
	d.Run("settings", "set", "trust.certificate_life=2m")
	for _, id := range []string{"a1", "a2", "stolen"} {
		d.agents[id] = d.Agent(id, "eu", d.First)
	}
	d.root = harness.NewPrivateRootOf(d.Mesh)
	d.source = harness.NewPatchSource(t, d.root)
	d.source.Release("1.0", harness.Deb{Name: "web"})
	d.source.Use(d.root)
	d.root.Must("apt-get -q update && apt-get -qy install web")
	d.Publish("1", []byte("one"))
	require.Equal(t, 4, d.RollOut("--version", "1", "--to", "all").Counts["succeeded"])

	d.publishAs("tool", "1")
	d.Run("agent", "hold", "--data-dir", d.Path("a2"), "--for", "1h")
	d.RunJSON(&d.halfDone, "rollout", "create", "tool", "--version", "1", "--to", "agent:a1,a2", "--wave", "100%")
	d.Eventually("the rollout is half done", func() bool {
		return d.CommandOf(d.halfDone, "a1").State == "succeeded" && d.CommandOf(d.halfDone, "a2").State == "running"
	})
	return d
}

func (d *worstDay) publishAs(name, version string, flags ...string) {
	d.T.Helper()
	require.NoError(d.T, os.WriteFile(d.Path("file"), []byte(name+version), 0o600))
	d.Run(append([]string{"publish", d.Path("file"), "--name", name, "--version", version}, flags...)...)
}

func (d *worstDay) healthSays(text string) {
	d.T.Helper()
	d.Eventually("health says "+text, func() bool {
		out, _, _ := d.Try("health") // a warning is an exit code
		return strings.Contains(out, text)
	})
}

func (d *worstDay) keyChanges() []later {
	return []later{
		{"signing keys are renewed and rotated", func() {
			for _, args := range [][]string{{"renew", "root"}, {"rotate", "targets"}, {"rotate", "online"}, {"rotate", "root"}, {"renew", "targets"}} {
				d.Run(append([]string{"keys"}, args...)...)
			}
			d.publishAs("seen", "1")
			require.Equal(d.T, 2, d.Finish("rollout", "create", "seen", "--version", "1", "--to", "agent:a1,late").Counts["succeeded"], "agents have seen them")
		}, func() {
			_, said, err := d.Try("keys", "renew", "targets")
			require.Error(d.T, err)
			require.Contains(d.T, said, "redflag keys rotate online")
			d.Run("keys", "rotate", "online")
			d.Run("keys", "renew", "targets")
		}},
		{"the CA is rotated", func() {
			d.Run("ca", "rotate")
			d.Eventually("the CA has rolled over", func() bool {
				var ca caStatus
				d.RunJSON(&ca, "ca", "status")
				return ca.Stage == ""
			})
		}, func() {
			var ca caStatus
			d.RunJSON(&ca, "ca", "status")
			d.Eventually("the agents return", func() bool {
				return issuer(d.Mesh, "a1") == ca.Authorities[0].ID && issuer(d.Mesh, "a2") == ca.Authorities[0].ID
			})
		}},
		{"a product is delegated", func() {
			d.Run("keys", "delegate", "menu", "--name", "menu")
			d.publishAs("menu", "1", "--role", "menu")
		}, func() {
			d.healthSays("redflag keys renew menu")
			d.publishAs("menu", "2", "--role", "menu")
			require.Equal(d.T, 1, d.Finish("rollout", "create", "menu", "--version", "2", "--to", "agent:a1").Counts["succeeded"])
		}},
	}
}

func (d *worstDay) updates() []later {
	return []later{
		{"machines are updated", func() {
			d.Publish("2", []byte("two"))
			d.Publish("3", []byte("three"))
			require.Equal(d.T, 1, d.RollOut("--version", "2", "--to", "agent:a1").Counts["succeeded"])
		}, func() {
			require.Equal(d.T, "two", d.Installed("a1"), "the backup assigns version 1")
			require.Equal(d.T, 1, d.RollOut("--version", "2", "--to", "agent:a2").Counts["succeeded"], "a1 has the payload")
			d.Publish("3", []byte("three")) // no machine has this one
			require.Equal(d.T, 1, d.RollOut("--version", "3", "--to", "agent:a2").Counts["succeeded"])
		}},
		{"a patch set is approved and installed", func() { d.patch("2.0") }, func() {
			require.Contains(d.T, d.Run("artifacts"), "2027.2.0")
			d.patch("3.0")
		}},
		{"the rollout that was half done ends", func() {
			d.Run("agent", "hold", "--data-dir", d.Path("a2"), "--release")
			require.Equal(d.T, 2, d.AwaitRollout(d.halfDone.ID).Counts["succeeded"])
		}, func() {
			var r harness.Rollout
			d.RunJSON(&r, "rollout", "show", d.halfDone.ID)
			require.Equal(d.T, "paused", r.State)
			d.Run("rollout", "resume", r.ID)
			require.Equal(d.T, 2, d.AwaitRollout(r.ID).Counts["succeeded"])
			require.Len(d.T, regexp.MustCompile(`"command succeeded".*"artifact":"tool"`).FindAllString(d.Log("a2"), -1), 1)
		}},
	}
}

// patch brings a new version of a package to root, with a patch set.
func (d *worstDay) patch(version string) {
	d.T.Helper()
	d.source.Release(version, harness.Deb{Name: "web"})
	d.root.Must("apt-get -q update")
	d.root.Scan()
	d.source.Approve("2027."+version, "--to", "agent:"+d.root.Agent, "--no-wait", "--rehearse-within", "0")
	d.root.Succeeds("patches", "2027."+version)
	require.Equal(d.T, version+" install ok installed", d.root.Dpkg("web"))
}

func (d *worstDay) members() []later {
	operator := d.Path("night.json")
	return []later{
		{"a machine is revoked", func() { d.Run("agents", "revoke", "stolen") }, func() {
			d.healthSays("revoked since are accepted again")
			d.Run("agents", "revoke", "stolen")
		}},
		{"a machine is enrolled", func() { d.agents["late"] = d.Agent("late", "eu", d.First) }, func() {
			d.agents["late"].Stop()
			d.Agent("late", "eu", d.First) // with a new token
			d.Retry("it is enrolled again", "agents", "show", "late")
		}},
		{"a machine is relabelled", func() { d.Run("agents", "label", "a2", "ring=canary") }, func() {
			require.NotContains(d.T, d.Run("agents", "show", "a2"), "ring=canary")
			d.Run("agents", "label", "a2", "ring=canary")
			require.Contains(d.T, d.Run("agents", "show", "a2"), "ring=canary")
		}},
		{"an operator is added", func() { d.Run("operator", "create", "night", "--role", "viewer", "--out", operator) }, func() {
			_, _, err := d.Try("agents", "--credential", operator)
			require.Error(d.T, err)
			require.NoError(d.T, os.Remove(operator))
			d.Run("operator", "create", "night", "--role", "viewer", "--out", operator)
			d.Run("agents", "--credential", operator)
		}},
	}
}

// refusesUnreadable tries to restore files that are not whole, and with another passphrase.
func (d *worstDay) refusesUnreadable(file string) {
	d.T.Helper()
	whole, err := os.ReadFile(file)
	require.NoError(d.T, err)
	require.NotContains(d.T, string(whole), "PRIVATE KEY")
	require.NoError(d.T, os.WriteFile(d.Path("wrong"), []byte("another passphrase"), 0o600))
	for want, c := range map[string]struct {
		content []byte
		flags   []string
	}{
		"is not a backup":          {},
		"is not a complete backup": {content: whole[:len(whole)-7]},
		"passphrase does not open": {content: whole, flags: []string{"--passphrase-file", d.Path("wrong")}},
	} {
		require.NoError(d.T, os.WriteFile(d.Path("bad"), c.content, 0o600))
		_, said, err := d.Try(append([]string{"restore", d.Path("bad"), "--data-dir", d.Path("new"), "--yes"}, c.flags...)...)
		require.Error(d.T, err)
		require.Contains(d.T, said, want)
		require.Equal(d.T, `["lock"]`, listing(d.T, d.Path("new")))
	}
}
