package state

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func agentUpdate(id string) CreateRollout {
	e := version(id, "2.0.0")
	e.Kind = api.KindUpdateAgent
	return e
}

func TestAgentUpdateStaysAssigned(t *testing.T) {
	r := held(t, 1)
	r.must(agentUpdate("r1"))
	require.False(t, r.Pending(agentName(0), nil, 0)[0].OnlyNewer, "an operator may ask for an earlier binary")
	r.refuses(api.CodeConflict, FollowUp{AgentID: agentName(0), Artifact: "app"})
	r.finishes("r1", 0, api.StateSucceeded, "")
	r.reopened()
	require.True(t, r.AssignsAgentUpdate("r1"))

	for _, late := range []string{agentName(1), agentName(2)} {
		r.must(enrol(late, "eu", "t1", nil), FollowUp{AgentID: late, Artifact: "app"})
		c := r.Pending(late, nil, 0)[0]
		require.Equal(t, "r1.1", c.RolloutID)
		require.Equal(t, api.KindUpdateAgent, c.Kind)
		require.True(t, c.OnlyNewer)
	}
	r.finishes("r1.1", 1, api.StateFailed, api.ErrorDowngrade)
	require.Equal(t, "2.0.0 by r1: the install failed", r.desired(1, ""))
	followUp, _ := r.Rollout("r1.1")
	r.must(NewRetry(api.RetryRequest{ID: "again"}, followUp, bitmapOf(1)))
	require.True(t, r.Pending(agentName(1), nil, 0)[0].OnlyNewer)

	r.must(ChangeRollout{ID: "r1", Action: api.RolloutPause})
	require.Empty(t, r.Pending(agentName(2), nil, 0), "a pause stops the follow-ups")
}

func TestArchitecturesOfAnAgentUpdate(t *testing.T) {
	r := held(t, 1)
	r.must(agentUpdate("r1"))
	require.False(t, r.ReachedOnlyOtherArchitectures("r1", "arm64"), "the only machine has no label")
	for i, arch := range []string{"amd64", "arm64"} {
		r.must(enrol(agentName(i+1), "eu", "t1", map[string]string{api.LabelArch: arch}))
	}
	r.must(agentUpdate("r2"))
	r.finishes("r2", 2, api.StateFailed, api.ErrorHealth)
	for arch, want := range map[string]bool{"amd64": false, "arm64": true, "riscv64": true} {
		require.Equal(t, want, r.ReachedOnlyOtherArchitectures("r2", arch), arch)
	}
}

func TestRollbackEndsARepeatedAgentUpdate(t *testing.T) {
	r := held(t, 2)
	back := version("back", "")
	back.Kind = api.KindRollback
	for _, e := range []CreateRollout{agentUpdate("r1"), agentUpdate("r2"), back} {
		r.must(e)
		r.finishes(e.ID, 0, api.StateSucceeded, "")
		r.finishes(e.ID, 1, api.StateSucceeded, "")
	}
	r.must(enrol(agentName(2), "eu", "t1", nil))
	r.reopened()
	for i := range 3 {
		require.Equal(t, "nothing", r.desired(i, ""))
	}
}
