package state

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/wire/waits"
)

// stored opens a snapshot from testdata/stored. Each was written with the rules of a level below Floor, which no code has
// any more, and has a case that the recordings of the releases in e2e/compat lack.
func stored(t *testing.T, name string) *rig {
	t.Helper()
	f, err := os.Open(filepath.Join("testdata", "stored", name+".state"))
	require.NoError(t, err)
	defer f.Close()
	r := newRig(t)
	require.NoError(t, r.Restore(f))
	require.True(t, IsBelowFloor(r.Level()))
	r.index = r.Applied()
	if r.LastTick().After(r.now) {
		r.now = r.LastTick()
	}
	r.now = r.now.Add(time.Duration(r.index) * time.Second)
	return r
}

func (r *rig) migrate() {
	r.Helper()
	level := r.Level()
	require.NoError(r, r.MigrateRows(r.now))
	require.NoError(r, r.EndStoredLevel(level, r.now))
	require.Equal(r, Level, r.Level())
	require.Equal(r, r.index, r.Applied(), "the tail continues at the next index")
	r.reopened()
}

func migrated(t *testing.T, name string) *rig {
	t.Helper()
	r := stored(t, name)
	r.migrate()
	return r
}

// tail applies a body as an entry that was written at a level, and returns what ApplyStored says of its refusal.
func (r *rig) tail(level int, b body) string {
	r.Helper()
	r.index++
	refused, err := r.ApplyStored(Entry{r.index, mustEncode(r, b)}, level)
	require.NoError(r, err)
	return refused
}

func TestHaltReasonsBecomeCodes(t *testing.T) {
	const failed = "agents failed" // in the texts of all versions
	for _, name := range []string{"halted-at-4", "halted-at-8"} {
		r := migrated(t, name)
		got, _ := r.Rollout("r1")
		require.Equal(t, "wave 1: 9 of 9 finished "+failed+", more than 20 %", got.Reason, name)
		for _, row := range r.rows() {
			require.NotContains(t, row, failed, name)
		}
		r.must(ChangeRollout{ID: "r1", Action: api.RolloutResume})
		got, _ = r.Rollout("r1")
		require.Empty(t, got.Reason, name)
	}
}

// A token of a version that did not restrict labels still enrols machines that choose their own labels.
func TestOldTokensAllowLabels(t *testing.T) {
	r := migrated(t, "token")
	mine := map[string]string{"floor": "3"}
	require.Empty(t, r.tail(4, token("in-tail", api.TokenAgent, 5, nil)))
	require.Empty(t, r.tail(8, token("new", api.TokenAgent, 5, nil)))
	r.must(enrol("a1", "eu", "old", mine), enrol("a2", "eu", "in-tail", mine))
	r.refuses(api.CodeDenied, enrol("a3", "eu", "new", mine))
}

// a1 has finished with 100 bytes over HTTPS, and a4 has reported 40, which the totals had left out.
func TestTotalsAreCompleted(t *testing.T) {
	r := stored(t, "totals")
	before, _ := r.Rollout("r1")
	r.migrate()
	after, _ := r.Rollout("r1")
	require.Equal(t, before.MovedAt, after.MovedAt, "a stalled rollout stays stalled")
	require.Equal(t, api.Transfer{Done: 200, FromFallback: 200}, r.transferred("a4", api.StateSucceeded, api.Transfer{Done: 100, FromFallback: 100}))
}

// Each set was rolled out under its own name, in this order. The set "halted" has failed with openssl.
func TestStoppedSetsBecomeBlocks(t *testing.T) {
	r := migrated(t, "patch-sets")
	require.Len(t, r.Blocks(nil), 2)
	require.Equal(t, waits.Unread, r.waitCode("running", 1))
	for _, set := range [][]string{
		{"running", "openssl 2"},
		{"unrelated", "bash 2", "core 2"},
		{"halted", "core 2", "openssl 2"},
		{"paused", "sudo 2"},
		{"aborted", "bash 2"},
		{"since", "openssl 2"},
	} {
		s := setWith(set[1:]...)
		s.Passes = nil
		r.must(held(t, 1).publishesSet(set[0], s))
	}
	require.Equal(t, []string{"openssl 2", "sudo 2"}, r.blockedVersions())
	require.Equal(t, waits.Blocked, r.waitCode("running", 1))
	require.Empty(t, r.waitCode("unrelated", 1))
	require.Empty(t, r.waitCode("since", 1))
}

func TestMigratedAgentUpdateAssignsNothing(t *testing.T) {
	r := migrated(t, "agent-update")
	for range 2 {
		r.finishes("r1", r.due(2)[0], api.StateSucceeded, "")
	}
	require.Equal(t, api.RolloutDone, r.rolloutState("r1"))
	require.Empty(t, r.Assignments())
	of, _ := r.Rollout("r1")
	back, err := NewRollback(api.RollbackRequest{ID: "back"}, of, nil)
	require.NoError(t, err)
	back.Members = bitmapOf(0, 1)
	r.must(back)
}

// The rollback b1 has changed the assignments when it was created.
func TestMigratedRollbackGoesOneStepBack(t *testing.T) {
	r := migrated(t, "rollback")
	r.finishes("b1", 0, api.StateSucceeded, "")
	require.Equal(t, "1.0.0 by r1", r.desired(0, "1.0.0"))
}

func TestUnsharedInventoryStaysReadable(t *testing.T) {
	r := migrated(t, "inventory")
	inv, ok := r.Inventory("a1")
	require.True(t, ok)
	require.Len(t, inv.Updates, 256)
	require.Equal(t, api.PackageUpdate{Name: "openssl", Installed: "1", Candidate: "3", Security: true}, inv.Updates[0])
	require.Equal(t, "debian", inv.OS.ID)
	r.scan("a1", sampleInventory(sampleUpdate("openssl", "1", "3")))
	require.Equal(t, 2, r.sharedRows())
}

func TestTailOfTheFirstReleaseKeepsItsWaves(t *testing.T) {
	r := town(t, 40)
	require.Empty(t, r.tail(4, planned(version("r1", "1.0.0"), api.Plan{Waves: []api.Wave{{Agents: 2}}})))
	require.Equal(t, []int{0, 1}, r.due(40))
	require.Empty(t, r.Assignments())
}

func TestProviderInATailGetsNoMoreAccess(t *testing.T) {
	for level, extended := range map[int]bool{levelStops: false, levelBlocks: true} {
		r := fleet(t)
		r.must(firstNode)
		require.Empty(t, r.tail(level, samplesOfLevel11(t, 1)[0]))
		var p Provider
		require.True(t, r.read(idKey(keyProvider, "company"), &p))
		require.Equal(t, extended, p.Extended)
	}
}

func TestTailNamesRefusedRequestsOfOperators(t *testing.T) {
	r := fleet(t)
	require.Contains(t, r.tail(4, CancelRollout{"gone"}), `rollout "gone" is not known`)
	require.Empty(t, r.tail(4, lease("a1", "gone:a1")), "no operator has asked for a lease")
	require.Contains(t, r.tail(8, signedBy(bob)), "bob: ")
}
