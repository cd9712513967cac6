package state

import (
	"maps"

	"redflag/api"
)

// LabelAgent changes the labels of an agent, as selectors see them. The agent joins
// dynamic rollouts that it now matches, and leaves those that it no longer matches.
type LabelAgent struct {
	AgentID string            `cbor:"1,keyasint"`
	Set     map[string]string `cbor:"2,keyasint,omitempty"`
	Remove  []string          `cbor:"3,keyasint,omitempty"`
}

func (LabelAgent) entryType() EntryType { return TypeLabelAgent }

func (e LabelAgent) apply(t *tx) []*api.Error { return single(e.label(t)) }

func (e LabelAgent) label(t *tx) *api.Error {
	var row agentRow
	if !t.get(idKey(keyAgent, e.AgentID), &row) {
		return api.Errorf(api.CodeNotFound, "agent %.128q is not known", e.AgentID)
	}
	if !row.Agent.RevokedAt.IsZero() {
		return api.Errorf(api.CodeConflict, "agent %s is revoked", e.AgentID)
	}
	labels := maps.Clone(row.Agent.Labels)
	if labels == nil {
		labels = map[string]string{}
	}
	for _, k := range e.Remove {
		delete(labels, k)
	}
	maps.Copy(labels, e.Set)
	if err := checkLabels(labels); err != nil {
		return refusal(err)
	}
	x := t.machine.index
	x.removeAgent(&row.Agent, row.Ordinal)
	row.Agent.Labels = labels
	x.addAgent(&row.Agent, row.Ordinal)
	t.renewSettings(&row)
	t.putAgent(row)
	t.join(&row.Agent, row.Ordinal)
	t.leaveSelectors(&row.Agent, row.Ordinal)
	return nil
}
