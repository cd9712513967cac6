package state

import "redflag/api"

// joinDynamicRollouts adds an agent to the dynamic rollouts whose selector it matches. A dynamic rollout stays open for
// agents that match later. Only requests from older versions create such rollouts. Newer versions keep the rollout's
// version assigned instead.
func (t *tx) joinDynamicRollouts(agent *api.Agent, ordinal uint32) {
	for _, a := range t.machine.index.active {
		if !a.row.Plan.Dynamic || !a.row.closedAt().IsZero() || !a.row.Selector.Matches(agent) || t.isMemberOf(a, ordinal) {
			continue
		}
		t.addMember(a, agent, ordinal)
	}
}
