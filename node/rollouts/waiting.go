package rollouts

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"redflag/api"
	"redflag/node/presence"
)

// waitingSample is the number of agents that are asked why a rollout waits for them.
const waitingSample = 100

// explainWaiting adds to r.Waiting what most of the agents in question are doing, or why they
// have not started.
func (ro *Rollouts) explainWaiting(ctx context.Context, r *api.Rollout) {
	if r.State != api.RolloutRunning || r.Working() == 0 {
		return
	}
	ids := ro.replica.State().Working(r.ID, waitingSample)
	silent := slices.IndexFunc(r.Concerns, func(c api.Concern) bool { return c.Kind == api.ConcernSilent && !c.State.Terminal() })
	if silent >= 0 { // this matters most, and the agent's last poll says nothing about it
		r.Waiting += fmt.Sprintf(" (%s is silent)", r.Concerns[silent].AgentID)
		return
	}
	reasons, most := map[string]int{}, ""
	for _, p := range ro.presence.Everywhere(ctx, presence.Query{Agents: ids}) {
		reason := ""
		for _, w := range p.Waiting {
			if of, _, _ := api.SplitCommandID(w.CommandID); of == r.ID {
				reason = w.Reason
			}
		}
		for _, progress := range p.Progress {
			if of, _, _ := api.SplitCommandID(progress.CommandID); of == r.ID {
				reason = cmp.Or(progress.Waiting, string(progress.Phase))
			}
		}
		if reason == "" {
			continue
		}
		reasons[reason]++
		if n := reasons[reason]; n > reasons[most] || (n == reasons[most] && reason < most) {
			most = reason
		}
	}
	r.Waiting += fmt.Sprintf(" (%s)", cmp.Or(most, "until the next poll"))
}
