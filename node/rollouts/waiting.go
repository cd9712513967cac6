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
		reason := ro.reasonOf(p, r.ID)
		if reason == "" {
			continue
		}
		reasons[reason]++
		if n := reasons[reason]; n > reasons[most] || (n == reasons[most] && reason < most) {
			most = reason
		}
	}
	if len(reasons) > 1 {
		most += "; not the same for all"
	}
	r.Waiting += fmt.Sprintf(" (%s)", cmp.Or(most, "until the next poll"))
}

// reasonOf says what an agent does for a rollout according to its last poll, or returns "".
func (ro *Rollouts) reasonOf(p *api.Presence, rolloutID string) string {
	ours := func(commandID string) bool {
		of, _, _ := api.SplitCommandID(commandID)
		return of == rolloutID
	}
	if i := slices.IndexFunc(p.Waiting, func(w api.Waiting) bool { return ours(w.CommandID) }); i >= 0 {
		return p.Waiting[i].Reason
	}
	if i := slices.IndexFunc(p.Progress, func(x api.Progress) bool { return ours(x.CommandID) }); i >= 0 {
		return cmp.Or(p.Progress[i].Waiting, string(p.Progress[i].Phase))
	}
	if c, ok := ro.replica.State().Command(api.CommandID(rolloutID, p.AgentID)); ok {
		return ro.ahead(p, &c)
	}
	return ""
}

// ahead names the command behind which c waits on its agent, or returns "". Agents of earlier versions
// carry out one command at a time.
func (ro *Rollouts) ahead(p *api.Presence, c *api.Command) string {
	if c.State != api.StateLeased || len(p.Progress) != 1 || !c.LeasedAt.Before(p.LastPoll) {
		return ""
	}
	other, ok := ro.replica.State().Command(p.Progress[0].CommandID)
	if !ok || other.ID == c.ID {
		return ""
	}
	return "behind " + other.What()
}
