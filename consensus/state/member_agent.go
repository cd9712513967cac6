package state

import (
	"encoding/binary"
	"maps"
	"time"

	"redflag/api"
)

// EnrolAgent adds an agent to the cluster. Repeating it with the same key is accepted and does not use up the token
// again. An ID that belongs to a node, or to an agent with another key, is a conflict, unless the token replaces that
// agent. The token's labels override the agent's, and the agent can only choose labels that the token allows.
type EnrolAgent struct {
	Agent           api.Agent `cbor:"1,keyasint"` // EnrolledAt is ignored
	TokenID         string    `cbor:"2,keyasint"`
	TokenSecretHash []byte    `cbor:"3,keyasint"` // SHA-256
}

func (EnrolAgent) entryType() EntryType { return TypeEnrolAgent }

func (e EnrolAgent) apply(t *tx) []*api.Error { return singleResult(e.enrol(t)) }

func (e EnrolAgent) enrol(t *tx) *api.Error {
	if err := e.validate(); err != nil {
		return err
	}
	token, refused := t.loadValidToken(api.TokenAgent, e.TokenID, e.TokenSecretHash)
	if refused != nil {
		return refused
	}
	if err := token.Token.CheckMember(e.Agent.ID, e.Agent.Region, e.Agent.Labels); err != nil {
		return toAPIError(err)
	}
	var have agentRow
	known := t.get(idKey(keyAgent, e.Agent.ID), &have)
	replaces := token.Token.Replaces != "" && have.Agent.KeyID != e.Agent.KeyID
	labels := map[string]string{}
	if replaces {
		maps.Copy(labels, have.Agent.Labels)
	}
	maps.Copy(labels, e.Agent.Labels)
	maps.Copy(labels, token.Token.Labels)
	if known && token.Scope != nil && !token.Scope.Matches(&have.Agent) { // the new machine would inherit the history of an agent outside of the token's scope
		return errNameTaken(e.Agent.ID, "another machine")
	}
	// Check the labels against the scope again, because the machine may have chosen some labels itself.
	if token.Scope != nil && have.Agent.KeyID != e.Agent.KeyID {
		b := scopeChecker{t.machine.index, t.get, token.Scope, t.now}
		if err := b.checkReservedLabels(&have.Agent, &api.Agent{ID: e.Agent.ID, Region: e.Agent.Region, Labels: labels}); err != nil {
			return err
		}
	}
	if replaces {
		return e.replaceEnrolled(t, &token, labels)
	}
	if known && !have.Agent.RevokedAt.IsZero() {
		// A new machine with the ID of a revoked agent does not inherit that agent's labels.
		if err := checkLabels(labels); err != nil {
			return toAPIError(err)
		}
		t.setLabels(&have, labels)
		return e.enrolAgain(t, &have)
	}
	if have.Agent.ID != "" {
		if have.Agent.KeyID == e.Agent.KeyID && have.Agent.Machine != e.Agent.Machine {
			have.Agent.Machine = e.Agent.Machine // with a valid token, an agent's disk may be moved to another machine
			t.putAgent(have)
		}
		if have.Agent.KeyID != e.Agent.KeyID {
			return api.Errorf(api.CodeConflict, "agent %s is enrolled with another key", e.Agent.ID).
				WithHint("if this machine was wiped or replaces that one, enrol it with the command from: redflag token create --replaces %s; otherwise choose another --id", e.Agent.ID)
		}
		return nil
	}
	if t.get(idKey(keyNode, e.Agent.ID), &api.Node{}) {
		return errNameTaken(e.Agent.ID, "a node").WithReason(api.ReasonNameOfNode)
	}
	if err := checkLabels(labels); err != nil {
		return toAPIError(err)
	}
	a := e.Agent
	a.Labels = labels
	if err := t.consumeTokenUse(api.TokenAgent, e.TokenID, e.TokenSecretHash); err != nil {
		return err
	}
	t.addAgent(&a, e.TokenID)
	return nil
}

// addAgent adds an agent whose ID is new.
func (t *tx) addAgent(a *api.Agent, tokenID string) {
	a.EnrolledAt = t.now
	ordinal := t.nextOrdinal()
	t.machine.index.addAgent(a, ordinal)
	t.putAgent(agentRow{Agent: *a, Ordinal: ordinal, TokenID: tokenID})
	t.joinDynamicRollouts(a, ordinal)
}

// enrolAgain enrols a revoked agent again, with a new key.
func (e EnrolAgent) enrolAgain(t *tx, have *agentRow) *api.Error {
	if have.Agent.KeyID == e.Agent.KeyID {
		return api.Errorf(api.CodeDenied, "agent %s was revoked with this key", e.Agent.ID).
			WithHint("remove its data directory, and enrol it with a new key")
	}
	if err := t.consumeTokenUse(api.TokenAgent, e.TokenID, e.TokenSecretHash); err != nil {
		return err
	}
	t.dropInheritedSettings(&have.Agent)
	t.replaceAgent(have, &e.Agent)
	return nil
}

// replaceAgent reactivates the row of a revoked agent, with the key and the machine of next. It forgets the install
// results of the old machine.
func (t *tx) replaceAgent(have *agentRow, next *api.Agent) {
	have.Agent.KeyID = next.KeyID
	have.Agent.Machine = next.Machine
	have.Agent.RevokedAt = time.Time{}
	have.Agent.EnrolledAt = t.now
	have.Confirmed = 0
	have.Issuer = ""
	t.machine.index.addAgent(&have.Agent, have.Ordinal)
	t.putAgent(*have)
	t.forgetResults(have.Ordinal)
}

func (e EnrolAgent) validate() *api.Error {
	if err := checkID("agent", e.Agent.ID); err != nil {
		return toAPIError(err)
	}
	if err := checkID("region", e.Agent.Region); err != nil {
		return toAPIError(err)
	}
	if err := checkLabels(e.Agent.Labels); err != nil {
		return toAPIError(err)
	}
	return checkKeyID(e.Agent.KeyID)
}

// errNameTaken returns the error for an ID that another node or agent already has. IDs must be unique across nodes
// and agents, because people and logs identify both by the ID alone.
func errNameTaken(id, owner string) *api.Error {
	return api.Errorf(api.CodeConflict, "%s is the name of %s", id, owner).WithHint("choose another --id")
}

// nextOrdinal allocates the number that stands for a new agent in all bitmaps. Numbers are never reused.
func (t *tx) nextOrdinal() uint32 {
	var next uint32
	if t.err == nil {
		t.err = viewRow(t.batch, keyOrdinal, func(b []byte) error {
			next = binary.BigEndian.Uint32(b)
			return nil
		})
	}
	t.putBytes(keyOrdinal, binary.BigEndian.AppendUint32(nil, next+1))
	return next
}
