package upgrade

import (
	"crypto/sha256"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/compat"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
	"redflag/trust"
)

// All data that users stored with released versions still opens whole, and the cluster then runs rollouts.
func TestReleasedVersions(t *testing.T) {
	t.Parallel()
	for _, version := range compat.Versions() {
		t.Run(version, func(t *testing.T) {
			if version != compat.First && version != compat.Newest {
				tier.Release(t, "opens the data of a release between the first and the newest")
			}
			testStoppedCluster(t, version)
			testKilledCluster(t, version)
		})
	}
}

// testStoppedCluster opens the data of a cluster that was stopped cleanly, and restores its snapshot and its backup.
func testStoppedCluster(t *testing.T, version string) {
	t.Helper()
	recording := unpackReleased(t, version, compat.Stopped)
	shift := recording.returnToRecording()
	t.Run("stopped", func(t *testing.T) {
		r := recording.copyFor(t).open()
		r.checkStops()
		r.checkFiles()
		if version == compat.Newest {
			r.checkPrograms(shift)
		}
		r.checkWaitingRollouts()
		r.checkTokens()
		r.checkInstall()
		r.checkRollback()
	})
	t.Run("snapshot", func(t *testing.T) {
		r := recording.copyFor(t)
		r.Run("snapshot", "restore", r.Path("old.snapshot"), "--data-dir", r.Path("eu1"), "--yes")
		r = r.openRestored()
		r.checkListings(func(listing string) bool { return slices.Contains(keptByRestore, listing) })
		r.checkInstall()
	})
	if _, err := os.Stat(recording.Path("old.backup")); os.IsNotExist(err) { // the first releases made only snapshots
		return
	}
	t.Run("backup", func(t *testing.T) {
		r := recording.copyFor(t)
		require.NoError(t, os.Rename(r.Path("eu1"), r.Path("lost")))
		r.Run("restore", r.Path("old.backup"), "--data-dir", r.Path("eu1"), "--yes")
		require.NoError(t, os.Rename(r.Path("lost", "operator.json"), r.Path("eu1", "operator.json")))
		r = r.openRestored()
		r.checkTokens()
		r.Run("rollout", "create", "app", "--version", "2.0.0", "--to", "agent:late", "--watch")
		require.Equal(t, r.appFile("kiosk-1", "versions/2.0.0"), r.appFile("late", "current"))
		r.checkInstall()
	})
}

// keptByRestore has the listings that a restore of a snapshot does not change.
var keptByRestore = []string{"artifacts", "artifact-app", "token-list", "operator-list", "settings-history", "patches accept", "patches exclude"}

// testKilledCluster opens the data of a cluster whose nodes were killed, so that changes are only in their logs.
func testKilledCluster(t *testing.T, version string) {
	t.Helper()
	recording := unpackReleased(t, version, compat.Stopped, compat.Killed)
	recording.returnToRecording()
	t.Run("killed", func(t *testing.T) {
		r := recording.copyFor(t).open()
		r.checkInstall()
		r.checkRollback()
	})
	// A young cluster has never flushed its state, so all of it is in the log.
	t.Run("young", func(t *testing.T) {
		r := recording.copyFor(t)
		for _, n := range r.nodes {
			require.NoError(t, os.RemoveAll(r.Path(n.id, "cluster", "state")))
		}
		r = r.open()
		r.checkInstall()
		r.checkEqualStates()
	})
	if version != compat.Newest {
		t.Run("several nodes", func(t *testing.T) { testSeveralNodes(t, recording.copyFor(t)) })
		t.Run("only node", func(t *testing.T) { testOnlyNode(t, recording.copyFor(t)) })
	}
}

// open starts the nodes and the agents, and compares all listings.
func (r released) open() released {
	r.nodes = r.openNodes()
	r.checkListings(beforeAgents)
	r.openAgents()
	r.checkListings(func(listing string) bool { return !beforeAgents(listing) })
	return r
}

// openRestored starts the restored node and the agents, and removes what keeps the agents from installing.
func (r released) openRestored() released {
	r.nodes = r.nodes[:1]
	r.startNodes()
	r.openAgents()
	r.runScript(compatFile("restored.txt"))
	return r
}

// checkStops requires that the rollouts which had expired under a stop are stopped again, with an event.
func (r released) checkStops() {
	if slices.Contains([]string{"d6536bc", "993e4e2", "1fa3513"}, r.version) { // their recordings have no such rollouts
		return
	}
	for id, state := range map[string]api.RolloutState{"r-halted-expired": api.RolloutHalted, "r-paused-expired": api.RolloutPaused} {
		var rollout api.Rollout
		r.RunJSON(&rollout, "rollout", "show", id)
		require.Equal(r.T, state, rollout.State)
		r.Eventually("an event says that "+id+" is "+string(state), func() bool {
			return regexp.MustCompile(`rollout ` + id + ` \(.*\) (has|is) ` + string(state)).MatchString(r.Run("events"))
		})
	}
}

// checkFiles opens the snapshot, the bundle and the credentials.
func (r released) checkFiles() {
	require.Contains(r.T, r.Run("snapshot", "inspect", r.Path("old.snapshot")), "log index")
	root, err := os.ReadFile(r.Path("keys", "1.root.json"))
	require.NoError(r.T, err)
	_, errOut, err := r.Try("bundle", "import", r.Path("old.bundle"), "--root", trust.RootHash(root))
	require.NoError(r.T, err, errOut)
	for file, name := range map[string]string{"alice.json": "alice", "boss.json": "boss"} {
		require.Contains(r.T, r.Run("operator", "whoami", "--credential", r.Path(file)), `"`+name+`"`)
	}
}

// resumeScript is the script that finishes the rollouts that wait in a recording. Each recording has
// its own copy, which matches its data.
const resumeScript = "resume.txt"

// checkWaitingRollouts requires that commands still wait for the same reasons, and finish once these are gone.
func (r released) checkWaitingRollouts() {
	if _, err := os.Stat(r.Path(resumeScript)); !os.IsNotExist(err) { // recordings up to 1fa3513 have none
		r.runScript(r.Path(resumeScript))
	}
}

// checkTokens enrols a machine with a registration token that nobody had used yet.
func (r released) checkTokens() {
	token, err := os.ReadFile(r.Path("unused.token"))
	require.NoError(r.T, err)
	r.startAgent("late", "--token", strings.TrimSpace(string(token)))
	r.Eventually("the machine enrols", func() bool {
		out, _, err := r.Try("agents", "show", "late", "--json")
		return err == nil && strings.Contains(out, `"site": "later"`)
	})
}

// checkInstall publishes a version with the old keys, and installs it on the old agents.
func (r released) checkInstall() {
	payload := []byte("released " + r.version)
	require.NoError(r.T, os.WriteFile(r.Path("note.txt"), payload, 0o600))
	r.Run("publish", r.Path("note.txt"), "--name", "note", "--version", "1.0.0")
	r.Run("rollout", "create", "note", "--version", "1.0.0", "--to", "label:site=lab", "--soak", "1s", "--watch")
	for _, agent := range []string{"kiosk-1", "kiosk-2"} {
		got, err := os.ReadFile(r.Path(agent, "artifacts", "note", "current", "note.txt"))
		require.NoError(r.T, err)
		require.Equal(r.T, payload, got)
	}
}

// checkRollback returns an agent to the version that its release has kept for a rollback.
func (r released) checkRollback() {
	previous := r.appFile("kiosk-1", "versions/1.0.0")
	require.NotEqual(r.T, previous, r.appFile("kiosk-1", "current"))
	var commands []api.Command // the last install of some recordings has failed
	r.RunJSON(&commands, "commands", "--agent", "kiosk-1", "--artifact", "app", "--state", "succeeded")
	require.NotEmpty(r.T, commands)
	r.Run("rollout", "rollback", commands[0].RolloutID, "--to", "agent:kiosk-1", "--no-retry", "--watch")
	require.Equal(r.T, previous, r.appFile("kiosk-1", "current"))
}

// appFile returns the hash of the payload in an agent's directory of a version of the artifact app.
func (r released) appFile(agent, dir string) [sha256.Size]byte {
	files, err := filepath.Glob(r.Path(agent, "artifacts", "app", dir, "*.bin"))
	require.NoError(r.T, err)
	require.Len(r.T, files, 1)
	return sha256.Sum256(harness.Must(os.ReadFile(files[0])))
}
