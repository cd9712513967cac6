package state

import "redflag/api"

// joinDynamicRollouts adds an agent to the dynamic rollouts that it matches. Only requests from earlier versions
// create such rollouts; assignments have replaced them.
func (t *tx) joinDynamicRollouts(agent *api.Agent, ordinal uint32) {
	for _, a := range t.machine.index.active {
		if !a.row.Plan.Dynamic || !a.row.closedAt().IsZero() || !a.row.Selector.Matches(agent) || t.isMemberOf(a, ordinal) {
			continue
		}
		t.addMember(a, agent, ordinal)
	}
}
