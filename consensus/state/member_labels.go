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

func (e LabelAgent) apply(t *tx) []*api.Error { return singleResult(e.label(t)) }

func (e LabelAgent) label(t *tx) *api.Error {
	var row agentRow
	if !t.get(idKey(keyAgent, e.AgentID), &row) {
		return api.Errorf(api.CodeNotFound, "agent %.128q is not known", e.AgentID)
	}
	if !row.Agent.RevokedAt.IsZero() {
		return api.Errorf(api.CodeConflict, "agent %s is revoked", e.AgentID)
	}
	labels := withLabelChanges(row.Agent.Labels, e.Set, e.Remove)
	if err := checkLabels(labels); err != nil {
		return toAPIError(err)
	}
	x := t.machine.index
	x.removeAgent(&row.Agent, row.Ordinal)
	t.setLabels(&row, labels)
	x.addAgent(&row.Agent, row.Ordinal)
	t.bumpSettingsVersion(&row)
	t.putAgent(row)
	t.joinDynamicRollouts(&row.Agent, row.Ordinal)
	t.cancelUnselected(&row.Agent, row.Ordinal)
	return nil
}

// withLabelChanges returns a copy of labels without the keys in remove, and with the values in set.
func withLabelChanges(labels, set map[string]string, remove []string) map[string]string {
	labels = cloneMap(labels)
	for _, key := range remove {
		delete(labels, key)
	}
	maps.Copy(labels, set)
	return labels
}
