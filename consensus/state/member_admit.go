package state

import "redflag/api"

// AdmitAgent enrols an agent without a token, at an admin's request. It is for agents that enrolled after a backup
// was taken, so only a restored cluster accepts it. If the ID belongs to an agent with another key, that key is
// revoked.
type AdmitAgent struct {
	Agent api.Agent `cbor:"1,keyasint"` // EnrolledAt is ignored
}

func (AdmitAgent) entryType() EntryType { return TypeAdmitAgent }

func (e AdmitAgent) apply(t *tx) []*api.Error { return singleResult(e.admit(t)) }

func (e AdmitAgent) admit(t *tx) *api.Error {
	a := e.Agent
	if err := (EnrolAgent{Agent: a}).validate(); err != nil {
		return err
	}
	var have agentRow
	known := t.get(idKey(keyAgent, a.ID), &have)
	switch {
	case t.lastRestore().At.IsZero():
		return api.Errorf(api.CodeConflict, "this cluster was never restored, so it has lost no agent").WithHint("enrol the machine with a token: redflag token create")
	case t.get(idKey(keyRevoked, a.KeyID), &revocation{}), known && have.Agent.KeyID == a.KeyID && !have.Agent.RevokedAt.IsZero():
		return api.Errorf(api.CodeDenied, "agent %s was revoked with this key", a.ID)
	case known && have.Agent.KeyID == a.KeyID:
		return nil
	case known:
		RevokeAgent{ID: a.ID}.apply(t)
		have.Agent.Labels = a.Labels
		t.replaceAgent(&have, &a)
	case t.get(idKey(keyNode, a.ID), &api.Node{}):
		return errNameTaken(a.ID, "a node").WithReason(api.ReasonNameOfNode)
	default:
		t.addAgent(&a, "")
	}
	return nil
}
