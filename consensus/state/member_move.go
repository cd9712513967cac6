package state

import (
	"cmp"
	"slices"

	"redflag/api"
)

// MoveAgent moves an agent to another region. Selectors, settings and assigned versions use the new region
// immediately. The agent keeps the commands of the rollouts that still select it, and gets a certificate for
// the new region during its next polls.
type MoveAgent struct {
	AgentID string `cbor:"1,keyasint"`
	Region  string `cbor:"2,keyasint"`
}

func (MoveAgent) entryType() EntryType { return TypeMoveAgent }

func (e MoveAgent) apply(t *tx) []*api.Error { return singleResult(e.move(t)) }

func (e MoveAgent) move(t *tx) *api.Error {
	if err := api.CheckID("region", e.Region); err != nil {
		return toAPIError(err)
	}
	var row agentRow
	if !t.get(idKey(keyAgent, e.AgentID), &row) {
		return api.Errorf(api.CodeNotFound, "agent %.128q is not known", e.AgentID)
	}
	if !row.Agent.RevokedAt.IsZero() {
		return api.Errorf(api.CodeConflict, "agent %s is revoked", e.AgentID)
	}
	from := row.Agent.Region
	if from == e.Region {
		return nil
	}
	t.moveCommandCounts(row.Ordinal, from, e.Region)
	x := t.machine.index
	x.removeAgent(&row.Agent, row.Ordinal)
	row.Agent.EnrolledRegion = cmp.Or(row.Agent.EnrolledRegion, from)
	row.Agent.Region = e.Region
	t.recordFormerValue(&row, formerRegion, from)
	x.agents = slices.Clone(x.agents) // copy the slice before changing it, because a rolloutView may be reading the old one
	x.agents[row.Ordinal] = member{}
	x.addAgent(&row.Agent, row.Ordinal)
	t.bumpSettingsVersion(&row)
	t.putAgent(row)
	t.joinDynamicRollouts(&row.Agent, row.Ordinal)
	t.cancelUnselected(&row.Agent, row.Ordinal)
	return nil
}

// moveCommandCounts moves an agent's unfinished commands from one region's counts to another's, in all active
// rollouts.
func (t *tx) moveCommandCounts(ordinal uint32, from, to string) {
	for _, a := range t.machine.index.active {
		if !a.hasUnfinishedCommand(ordinal) {
			continue
		}
		var row *executionRow
		if found := (executionRow{}); t.get(executionKey(a.row.ID, ordinal), &found) {
			row = &found
		}
		p := t.progressOf(a.row.ID)
		if t.err != nil {
			return
		}
		if p.Regions[to] == nil {
			p.Regions[to] = &regionRow{Counts: map[api.State]int{}}
		}
		state := a.row.stateOf(row)
		p.Regions[from].Counts[state]--
		if p.Regions[from].Counts[state] == 0 {
			delete(p.Regions[from].Counts, state)
		}
		p.Regions[to].Counts[state]++
		p.Regions[from].Transfer.Sub(countedTransfer(row))
		p.Regions[to].Transfer.Add(countedTransfer(row))
	}
}
