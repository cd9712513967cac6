package state

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// An agent that enrolled in the wrong region can be moved, and keeps its commands.
func TestMoveAgent(t *testing.T) {
	r := fleet(t)
	r.must(firstNode, announce("n1", Level))
	r.refuses(api.CodeNotFound, MoveAgent{"a9", "us"})
	r.refuses(api.CodeInvalid, MoveAgent{"a1", "u s"})
	r.must(lease("a1", "r1:a1"), MoveAgent{"a1", "us"}, MoveAgent{"a2", "asia"})
	agent, _ := r.Agent("a1")
	require.Equal(t, "us", agent.Region)
	require.Equal(t, "eu", agent.EnrolledRegion)
	counts := func() map[string]int {
		got := map[string]int{}
		rollout, _ := r.Rollout("r1")
		for _, region := range rollout.Regions {
			for _, n := range region.Counts {
				got[region.Region] += n
			}
		}
		return got
	}
	require.Equal(t, map[string]int{"eu": 1, "us": 2, "asia": 1}, counts())
	r.reopened()
	r.must(report("a1", says("p1", "r1:a1", api.StateSucceeded)), lease("a2", "r1:a2"), report("a2", says("p1", "r1:a2", api.StateSucceeded)))
	require.Equal(t, map[string]int{"eu": 1, "us": 2, "asia": 1}, counts())
	r.must(rollout("r2", api.Selector{Regions: []string{"us"}}))
	two, _ := r.Rollout("r2")
	require.Equal(t, 2, two.Agents)
	r.must(MoveAgent{"a1", "eu"})
	r.reopened()
}
