package state

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestProblemAfterTheSoakKeepsTheVersionAway(t *testing.T) {
	for name, installed := range map[string]int{"the rollout goes on": 1, "the rollout is over": 2} {
		t.Run(name, func(t *testing.T) {
			r := held(t, 2)
			r.must(plain(api.Plan{Waves: []api.Wave{{Percent: 100}}}))
			late := EndSoak{AgentID: agentName(0), CommandID: "r1:" + agentName(0), Problem: "till.service has restarted 2 times"}
			require.False(t, r.ReplacesProblem(late), "nothing is installed")
			for i := range installed {
				r.installs(i, api.StateSucceeded, "")
				require.Equal(t, i > 0, r.ReplacesProblem(late))
				r.passesSoak(i)
			}
			before := r.shown()
			require.Equal(t, installed == 2, before.IsOver())

			require.True(t, r.ReplacesProblem(late))
			r.must(late)
			require.False(t, r.ReplacesProblem(late))
			after := r.shown()
			require.Equal(t, before.State, after.State)
			require.Len(t, after.Concerns, 1)
			require.Equal(t, []any{api.ConcernUnwell, late.Problem}, []any{after.Concerns[0].Kind, after.Concerns[0].Problem})
			require.True(t, r.Machine.index.assignments[0].failed.Contains(r.Machine.index.ordinals[late.AgentID]))
		})
	}
}
