package state

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func (r *rig) scansDebian(i int, version string) {
	r.Helper()
	r.must(scheduled(agentName(i), api.Inventory{
		At: r.now, Manager: "apt", OS: api.OSFacts{ID: "debian", Version: version}, Indexes: []api.PackageIndex{{URL: debianIndex}},
	}))
}

func TestSetLeavesOutOtherReleases(t *testing.T) {
	r := held(t, 3)
	r.scansDebian(0, "13")
	r.scansDebian(1, "12")
	s := setWith("libc6 2.41")
	s.Indexes[0].Releases = []string{"debian 13"}
	r.rollsOutSet("a", s)
	r.refuses(api.CodeInvalid, setRollout("none", "a", api.Selector{Agents: []string{agentName(1)}}))
	r = fromSnapshot(t, r)
	require.Equal(t, []uint32{0, 2}, r.MembersOf("a").ToArray(), "a machine without a scan is a member")
	require.Empty(t, r.lackedSets(1))

	r.scansDebian(2, "12")
	r.installsSet("a", 0, api.StateSucceeded, changing(0))
	got, _ := r.Rollout("a")
	require.Equal(t, "done", got.Outcome())
	require.Equal(t, 1, r.Assignments()[0].Agents)

	r.scansDebian(2, "13")
	require.Equal(t, map[string]bool{"a": true}, r.lackedSets(2))
}

func TestLateDescriptionLeavesOutOtherReleases(t *testing.T) {
	r := held(t, 2)
	r.scansDebian(1, "12")
	s := setWith("libc6 2.41")
	s.Indexes[0].Releases = []string{"debian 13"}
	description := r.publishesSet("a", s)
	r.must(setRollout("a", "a", everybody), description)
	require.Equal(t, api.StateCancelled, r.state("a:"+agentName(1)))
	require.Empty(t, r.waitCode("a", 0))
}

func TestUpgradeLastsUntilASnapshotIsRestored(t *testing.T) {
	r := held(t, 1)
	scans := func(version, codename string) {
		system := api.OSFacts{ID: "debian", Version: version, Codename: codename}
		r.must(scheduled(agentName(0), api.Inventory{At: r.now, Manager: "apt", OS: system, Fingerprint: codename}))
	}
	scans("12", "bookworm")
	s := setWith("libc6 2.41")
	s.Indexes[0].Releases = []string{"debian 12", "debian 13"}
	s.Upgrade = &api.ReleaseUpgrade{From: "bookworm", To: "trixie"}
	r.rollsOutSet("a", s)
	r = fromSnapshot(t, r)
	require.True(t, r.IsUpgrade("a"))
	require.Empty(t, r.ComingSets(agentName(0)), "no policy may count on it")

	scans("13", "trixie")
	require.Empty(t, r.waitCode("a", 0), "a machine that is half-way keeps its command")
	r.installsSet("a", 0, api.StateSucceeded, changing(0))
	require.Empty(t, r.lackedSets(0))

	scans("12", "bookworm")
	require.Equal(t, map[string]bool{"a": false}, r.lackedSets(0), "an operator decides on another try")
}

func TestOnlyAMachineThatMakesAnUpgradeProvesIt(t *testing.T) {
	r := held(t, 2)
	s := setWith("libc6 2.41")
	s.Upgrade = &api.ReleaseUpgrade{From: "bookworm", To: "trixie"}
	r.rollsOutSet("a", s)
	for i, skipped := range []bool{true, false} {
		r.installsSet("a", i, api.StateSucceeded, &api.PatchResult{Tried: new(true), Skipped: skipped})
		var row executionRow
		require.True(t, r.readLocked(executionKey("a", uint32(i)), &row))
		require.Equal(t, skipped, row.Evidence.Untried)
	}
}

func TestMachineThatIsNotReadyForAnUpgradeBlocksNothing(t *testing.T) {
	r := held(t, 3)
	s := setWith("bash 5.2", "libc6 2.41")
	s.Upgrade = &api.ReleaseUpgrade{From: "bookworm", To: "trixie"}
	r.rollsOutSet("a", s)
	r.must(lease(agentName(0), "a:"+agentName(0)), lease(agentName(1), "a:"+agentName(1)))
	refusal := says("end", "a:"+agentName(0), api.StateFailed)
	refusal.Failure = &api.Failure{Class: api.ErrorRefused, Message: "not ready for trixie: shop is held"}
	r.must(report(agentName(0), refusal))
	require.NotEmpty(t, r.waitCode("a", 2), "the upgrade itself halts")
	require.Empty(t, r.Blocks(nil))

	r = fromSnapshot(t, r)
	r.endsSet("a", 1, api.StateFailed, changing(1))
	require.Equal(t, []string{"libc6 2.41"}, r.blockedVersions(), "a machine that had begun before the halt")
	r.must(resumeOf("a"))
	require.Empty(t, r.Blocks(nil))
}

func TestUpgradeCoversOnlyTheMachinesOfItsCreation(t *testing.T) {
	for level, later := range map[int]map[string]bool{Floor: {"a": true}, Level: {}} {
		r := town(t, 2)
		r.must(firstNode, announce("n1", level))
		s := setWith("libc6 2.41")
		s.Upgrade = &api.ReleaseUpgrade{From: "bookworm", To: "trixie"}
		r.rollsOutSet("a", s)
		r.installsSet("a", 0, api.StateSucceeded, changing(0))
		r.wait(15 * 24 * time.Hour)
		r.must(enrol(agentName(2), "eu", "t1", nil))
		if level == Floor {
			r.must(announce("n1", Level)) // a rollout that is under way keeps its plan
		}
		r = fromSnapshot(t, r)
		require.Equal(t, map[string]bool{"a": true}, r.lackedSets(1), "it was off")
		require.Equal(t, later, r.lackedSets(2), "level %d", level)
	}
}
