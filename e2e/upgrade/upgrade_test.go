//go:build linux

package upgrade

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/e2e/compat"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// TestUpgradeNodeByNode upgrades a cluster of the newest release while a machine installs the first wave of a rollout. Each
// step has two more rollouts: one with waves, and one that halts. Afterwards all nodes have the same state, row by row.
// Before the first step and after the last node, an agent of the other version installs a payload and a patch set.
func TestUpgradeNodeByNode(t *testing.T) {
	t.Parallel()
	old := harness.ReleasedBinary(t, compat.Newest)
	r := newAtFreePorts(t, compat.Newest) // old binaries open recorded data only on the recording machine, until it expires
	today := r.Bin
	r.Bin = old
	nodes, agents := r.create()
	r.Run("settings", "set", "poll.idle=1s", "poll.pending=300ms", "poll.downloading=300ms", "poll.installing=300ms", "poll.failing=300ms")
	r.First = nodes[0]
	r.First.Runtime.Mesh = r.nodes[0].mesh
	r.rollOutTwice(1, old)
	r.leaveUnderWay()
	finishSlowRollout := r.beginSlowRollout()
	r.patchMachine("new agent with old nodes", "2026.1", today, old)
	for i, n := range nodes {
		n.Stop()
		n.Bin = today
		n.Start()
		r.Retry(n.ID+" is back", "nodes", "--server", "http://"+r.nodes[i].api)
		for j, cli := range []string{old, today} {
			if tier.Long() || j == i%2 { // the short form alternates between the two
				r.rollOutTwice(2*i+2+j, cli)
			}
		}
	}
	finishSlowRollout()
	r.patchMachine("old agent with new nodes", "2026.2", old, today)
	for _, a := range agents {
		a.Stop()
		a.Bin = today
		a.Start()
	}
	r.rollOutTwice(9, today)
	r.checkUnderWay()
	r.checkEqualStates()
	if state.Level > newestLevel { // only an upgrade that raises the level saves the state first
		for _, n := range nodes {
			require.FileExists(t, r.Path(n.ID, "before-upgrade.snapshot"))
		}
	}
}

// beginSlowRollout starts a rollout of two waves to two new machines. The check of the first machine passes only when
// finish is called, which then requires that both machines succeed.
func (r released) beginSlowRollout() (finish func()) {
	seats := r.Run("token", "create", "--seats", "2", "--label", "site=slow")
	r.startAgent("slow-1", "--token", seats)
	r.startAgent("slow-2", "--token", seats)
	r.awaitPolls(4)
	r.Run("publish", r.Path("upgrade.txt"), "--name", "slow", "--version", "1", "--deltas", "0",
		"--check", "command:test -e "+r.Path("upgraded"), "--check-within", "15m")
	r.Run("rollout", "create", "slow", "--version", "1", "--to", "label:site=slow", "--wave", "1", "--no-retry", "--rollout-id", "slow")
	var rollout api.Rollout
	installs := func() bool {
		r.RunJSON(&rollout, "rollout", "show", "slow")
		return rollout.State == api.RolloutRunning && rollout.Wave == 1 && rollout.Counts[api.StateRunning] == 1
	}
	r.Eventually("the first machine installs", installs)
	return func() {
		require.True(r.T, installs(), "%+v", rollout)
		require.NoError(r.T, os.WriteFile(r.Path("upgraded"), nil, 0o600))
		r.Run("rollout", "show", "slow", "--watch")
		r.RunJSON(&rollout, "rollout", "show", "slow")
		require.Equal(r.T, []any{api.RolloutDone, 2}, []any{rollout.State, rollout.Counts[api.StateSucceeded]})
	}
}

// underWay has rollouts that outlast the upgrade, with their states.
var underWay = map[string]api.RolloutState{"waits": api.RolloutRunning, "rests": api.RolloutPaused}

func (r released) leaveUnderWay() {
	for id := range underWay {
		r.Run("publish", r.Path("upgrade.txt"), "--name", id, "--version", "1", "--deltas", "0")
		r.Run("rollout", "create", id, "--version", "1", "--to", "label:site=lab", "--wave", "1", "--gate", "disk=900TiB", "--rollout-id", id)
	}
	r.Run("rollout", "pause", "rests")
}

func (r released) checkUnderWay() {
	for id, want := range underWay {
		var got api.Rollout
		r.RunJSON(&got, "rollout", "show", id)
		require.Equal(r.T, []any{want, 1, 2}, []any{got.State, got.Wave, got.Counts[api.StatePending]}, id)
	}
}

// rollOutTwice publishes and installs a version with a CLI, and then one whose check fails.
func (r released) rollOutTwice(number int, cli string) {
	r.T.Helper()
	version, bad := fmt.Sprintf("%d.0.0", number), fmt.Sprintf("%d.0.1", number)
	r.Bin = cli
	file := r.Path("upgrade.txt")
	require.NoError(r.T, os.WriteFile(file, []byte(version), 0o600))
	r.Run("publish", file, "--name", "upgrade", "--version", version, "--deltas", "0")
	r.Run("rollout", "create", "upgrade", "--version", version, "--to", "label:site=lab", "--wave", "1", "--soak", "1s", "--watch")
	for _, agent := range []string{"kiosk-1", "kiosk-2"} {
		got, err := os.ReadFile(r.Path(agent, "artifacts", "upgrade", "current", "upgrade.txt"))
		require.NoError(r.T, err)
		require.Equal(r.T, version, string(got), agent)
	}
	r.Run("publish", file, "--name", "upgrade", "--version", bad, "--deltas", "0", "--check", "command:false", "--check-within", "1s")
	_, _, err := r.Try("rollout", "create", "upgrade", "--version", bad, "--to", "label:site=lab", "--wave", "1", "--watch")
	require.Error(r.T, err, "the rollout halts")
}

// patchMachine enrols a machine with the binary agent, and installs a payload and a patch set on it with a CLI.
func (r released) patchMachine(name, set, agent, cli string) {
	r.T.Run(name, func(t *testing.T) {
		harness.NeedPrivateRoots(t)
		m := *r.Mesh
		m.T, m.Bin = t, agent
		machine := harness.NewPrivateRootOf(&m, "--region", "eu-west")
		m.Bin = cli
		machine.Publish(machine.Payload(name), "note", set)
		machine.Succeeds("note", set)
		require.Equal(t, name, machine.Must("cat /var/lib/redflag-agent/artifacts/note/current/payload.bin"))

		source := harness.NewPatchSource(t, machine)
		source.Release("1.0", harness.Deb{Name: "till"})
		source.Use(machine)
		machine.Must("apt-get -q update && apt-get -qy install till")
		source.Release("2.0", harness.Deb{Name: "till"})
		machine.Must("apt-get -q update")
		machine.Scan()
		source.Approve(set, "--to", "agent:"+machine.Agent)
		machine.Succeeds("patches", set)
		require.Equal(t, "2.0 install ok installed", machine.Dpkg("till"))
		require.NotContains(t, machine.Read("/var/log/agent.log"), unknownFieldError(t))
	})
}

// unknownFieldError returns how the error of a strict JSON decoder begins.
func unknownFieldError(t *testing.T) string {
	t.Helper()
	decoder := json.NewDecoder(strings.NewReader(`{"new": 1}`))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(&struct{}{})
	require.Error(t, err)
	start, _, _ := strings.Cut(err.Error(), `"`)
	return start
}
