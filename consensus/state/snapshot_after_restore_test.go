package state

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestMetadataSkipsOnceAfterARestore(t *testing.T) {
	r := held(t, 1)
	targets := func(version int64) PutTrust { return PutTrust{Targets: &Metadata{version, []byte("targets")}} }
	r.refuses(api.CodeConflict, targets(4))
	r.must(RecordRestore{})
	least := r.LastRestore().MinVersion
	require.Equal(t, r.now.UnixMilli(), least)
	r.refuses(api.CodeConflict, targets(2))
	r.refuses(api.CodeConflict, targets(least+1))
	r.must(targets(4), targets(least), targets(least+1))
	r.refuses(api.CodeConflict, targets(least+3))

	r.must(PutTrust{Root: &Metadata{1, []byte("root")}})
	r.refuses(api.CodeConflict, PutTrust{Root: &Metadata{3, []byte("root")}})
	r.must(PutTrust{EarlierRoots: []Metadata{{2, []byte("root")}}, Root: &Metadata{3, []byte("root")}})
	_, ok := r.TrustFile("2.root.json")
	require.True(t, ok, "agents follow the roots one by one")
}

func TestRestoreReplacesNoVersionUntilItsEventIsResolved(t *testing.T) {
	r := held(t, 1)
	r.must(version("r1", "1.0.0"))
	r.finishes("r1", 0, api.StateSucceeded, "")
	r.must(RecordRestore{})
	r.reopened()
	require.Contains(t, r.desired(0, "2.0.0"), restoreReason)
	require.Equal(t, "1.0.0 by r1", r.desired(0, ""), "a machine that has nothing loses nothing")
	r.must(HandleEvent{ID: r.LastRestore().Event, Resolve: true, By: "admin"})
	require.Zero(t, r.LastRestore().Event)
	require.Equal(t, "1.0.0 by r1", r.desired(0, "2.0.0"))

	r.must(RecordRestore{})
	require.NotZero(t, r.LastRestore().Event, "each restore has its event")
}

// The rollout may have been aborted since, and its follow-ups may have run.
func TestRestorePausesRolloutsAndRepeatsNoID(t *testing.T) {
	r := held(t, 2)
	r.must(version("r1", "1.0.0"))
	r.finishes("r1", 0, api.StateSucceeded, "")
	require.Equal(t, []string{"r1"}, r.PausedByRestore())
	r.must(RecordRestore{})
	require.Equal(t, api.RolloutPaused, r.rolloutState("r1"))
	require.Empty(t, r.Pending(agentName(1), nil, 0))

	r = held(t, 1)
	r.must(version("r1", "1.0.0"))
	r.finishes("r1", 0, api.StateSucceeded, "")
	r.must(RecordRestore{}, FollowUp{AgentID: agentName(0), Artifact: "app"})
	due := ids(r.Pending(agentName(0), nil, 0))
	require.Len(t, due, 1)
	require.NotEqual(t, "r1.1:"+agentName(0), due[0])
}

func TestRestoreAsksForTheResultOfARunningCommand(t *testing.T) {
	r := held(t, 1)
	id := api.CommandID("r1", agentName(0))
	r.must(version("r1", "1.0.0"), lease(agentName(0), id), report(agentName(0), says("started", id, api.StateRunning)))
	r.now = r.now.Add(12 * time.Hour)
	r.must(RecordRestore{}, Tick{}, ChangeRollout{ID: "r1", Action: api.RolloutResume})
	r.reopened()
	require.Empty(t, r.Pending(agentName(0), []string{id}, 0), "the agent is still at it")
	require.Equal(t, []string{id}, ids(r.Pending(agentName(0), nil, 0)))
	r.finishes("r1", 0, api.StateSucceeded, "")
	require.Equal(t, api.RolloutDone, r.rolloutState("r1"))
}

func TestTimeoutCountsFromTheResumeAfterARestore(t *testing.T) {
	r := held(t, 2)
	r.must(version("r1", "1.0.0"))
	for i := range 2 {
		id := api.CommandID("r1", agentName(i))
		r.must(lease(agentName(i), id), report(agentName(i), says("started", id, api.StateRunning)))
	}
	timeout := new(api.Plan).CommandTimeout()
	wait := func(d time.Duration) {
		r.now = r.now.Add(d)
		r.must(Tick{})
	}
	r.must(RecordRestore{})
	wait(2 * timeout)
	require.False(t, r.TickDue(r.now))
	r.reopened()
	wait(timeout - time.Minute)
	r.must(ChangeRollout{ID: "r1", Action: api.RolloutResume})
	wait(timeout - time.Minute)
	require.Len(t, r.Pending(agentName(0), nil, 0), 1)
	r.finishes("r1", 0, api.StateSucceeded, "")

	wait(time.Minute)
	for i, want := range []api.State{api.StateSucceeded, api.StateTimedOut} {
		c, _ := r.Command(api.CommandID("r1", agentName(i)))
		require.Equal(t, want, c.State)
	}
}

func TestAdmission(t *testing.T) {
	r := held(t, 2)
	admit := func(id, key string) AdmitAgent {
		return NewAdmission(id, api.AdmitRequest{KeyID: hexDigest(key), Region: "eu", Labels: map[string]string{"site": "berlin"}})
	}
	r.refuses(api.CodeConflict, admit("late", "late"))
	r.must(RevokeAgent{ID: agentName(0)}, RecordRestore{}, admit("late", "late"), admit("late", "late"))
	late, _ := r.Agent("late")
	require.Equal(t, "berlin", late.Labels["site"])
	r.refuses(api.CodeDenied, admit(agentName(0), agentName(0)))
	r.refuses(api.CodeDenied, admit("another", agentName(0)))
	r.refuses(api.CodeConflict, admit("n1", "key"))

	r.must(admit(agentName(1), "new board"))
	replaced, _ := r.Agent(agentName(1))
	require.Equal(t, hexDigest("new board"), replaced.KeyID)
	require.Zero(t, replaced.RevokedAt)
	r.refuses(api.CodeDenied, admit(agentName(1), agentName(1)))
}

func TestATheftCanBeRecordedAgainAfterARestore(t *testing.T) {
	r := founded(t)
	r.must(firstNode, announce("n1", Level))
	stolen := RemoveNode{ID: "n7", Stolen: true}
	r.refuses(api.CodeNotFound, stolen)
	r.must(RecordRestore{}, stolen)
	theft, ok := r.Theft("n7")
	require.True(t, ok)
	require.Contains(t, theft.Left, api.TheftOnlineKey)
	r.refuses(api.CodeNotFound, stolen)
	r.must(RecordRestore{}, stolen)
}
