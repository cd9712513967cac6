package state

import (
	"time"

	"redflag/api"
)

// PutNode adds a node to the cluster, or changes the address, region, machine or voting right of an existing one. Every
// new node but the first needs a token. An ID that belongs to an agent, or to a node with another key, is a conflict. An
// entry with a token never changes an existing node, because any node can propose such an entry.
type PutNode struct {
	Node            api.Node `cbor:"1,keyasint"`
	TokenID         string   `cbor:"2,keyasint,omitempty"`
	TokenSecretHash []byte   `cbor:"3,keyasint,omitempty"`
}

func (PutNode) entryType() EntryType { return TypePutNode }

func (e PutNode) level() int {
	if e.Node.Machine != "" {
		return Level
	}
	return Floor
}

func (e PutNode) apply(t *tx) []*api.Error { return singleResult(e.put(t)) }

func (e PutNode) put(t *tx) *api.Error {
	if !t.hasNewRules() || e.TokenID != "" { // only the node itself says on which machine it runs
		e.Node.Machine = ""
	}
	if err := e.validate(); err != nil {
		return err
	}
	key := idKey(keyNode, e.Node.ID)
	var have api.Node
	if t.get(key, &have) {
		if have.KeyID != e.Node.KeyID {
			return api.Errorf(api.CodeConflict, "node %s is enrolled with another key", e.Node.ID).
				WithHint("if this node replaces a lost one: redflag nodes remove %s; otherwise choose another --id", e.Node.ID)
		}
		if e.TokenID != "" {
			return e.checkRepeatedEnrolment(&have)
		}
		have.Region = e.Node.Region
		have.MeshAddr = e.Node.MeshAddr
		have.NonVoter = e.Node.NonVoter
		have.Machine = e.Node.Machine
		t.put(key, have)
		return nil
	}
	if err := e.admitNode(t); err != nil {
		return err
	}
	node := e.Node
	node.EnrolledAt = t.now
	t.put(key, node)
	return nil
}

// checkRepeatedEnrolment accepts a second enrolment of a node, unless the enrolment names another region. It changes
// nothing, because only the node itself may propose changes to its row.
func (e PutNode) checkRepeatedEnrolment(have *api.Node) *api.Error {
	if have.Region != e.Node.Region {
		return api.Errorf(api.CodeConflict, "node %s is in region %s", have.ID, have.Region).
			WithHint("start it with --region %s, or choose another id", have.Region)
	}
	return nil
}

// admitNode checks whether a new node may join, and counts one use of its token.
func (e PutNode) admitNode(t *tx) *api.Error {
	first := !t.hasRowOfKind(keyNode)
	if !first { // check the token first, so that a caller without a token cannot find out which IDs exist
		token, err := t.loadValidToken(api.TokenNode, e.TokenID, e.TokenSecretHash)
		if err != nil {
			return err
		}
		if err := token.Token.CheckMember(e.Node.ID, e.Node.Region, nil); err != nil {
			return toAPIError(err)
		}
	}
	if t.get(idKey(keyAgent, e.Node.ID), &agentRow{}) {
		return errNameTaken(e.Node.ID, "an agent")
	}
	if t.get(idKey(keyRevoked, e.Node.KeyID), &revocation{}) {
		return api.Errorf(api.CodeDenied, "node %s was removed with this key", e.Node.ID).
			WithHint("join with an empty --data-dir: the node then has a new key")
	}
	if first {
		return nil
	}
	return t.consumeTokenUse(api.TokenNode, e.TokenID, e.TokenSecretHash)
}

func (e PutNode) validate() *api.Error {
	if err := checkID("node", e.Node.ID); err != nil {
		return toAPIError(err)
	}
	if err := checkID("region", e.Node.Region); err != nil {
		return toAPIError(err)
	}
	if e.Node.MeshAddr == "" || len(e.Node.MeshAddr) > maxAddress {
		return api.Errorf(api.CodeInvalid, "node %s needs a mesh address", e.Node.ID).
			WithHint("use host:port, %d bytes at most", maxAddress)
	}
	if e.Node.Machine != "" && !api.ValidSHA256(e.Node.Machine) {
		return api.Errorf(api.CodeInvalid, "the machine of node %s is not a SHA-256 in lower-case hex", e.Node.ID)
	}
	return checkKeyID(e.Node.KeyID)
}

// maxAddress is the largest length of host:port in bytes; a DNS name has at most
// 253.
const maxAddress = 262

// checkKeyID refuses anything but a SHA-256 in lower-case hex.
func checkKeyID(id string) *api.Error {
	if !api.ValidSHA256(id) {
		return api.Errorf(api.CodeInvalid, "key id is not a SHA-256 in lower-case hex")
	}
	return nil
}

// RemoveNode removes a node and revokes its key. Nodes and agents then refuse its certificate, and agents refuse the
// commands that it signed. If the node was stolen, the state remembers which of the cluster's keys it could decrypt,
// until they are replaced.
type RemoveNode struct {
	ID     string `cbor:"1,keyasint"`
	Stolen bool   `cbor:"2,keyasint,omitempty"`
	// Since is the earliest time at which the node may have been stolen; zero means now.
	Since time.Time `cbor:"3,keyasint,omitzero"`
	// KeyOnly revokes the node's key without removing the node. It has an effect only in Machine.Amend.
	KeyOnly bool `cbor:"4,keyasint,omitempty"`
}

func (RemoveNode) entryType() EntryType { return TypeRemoveNode }

func (e RemoveNode) apply(t *tx) []*api.Error {
	key := idKey(keyNode, e.ID)
	var n api.Node
	if !t.get(key, &n) {
		if t.isTheftLostInRestore(e) {
			t.recordTheft(e)
			return singleResult(nil)
		}
		return singleResult(api.Errorf(api.CodeNotFound, "node %q is not known", e.ID))
	}
	if e.KeyOnly && t.machine.amends {
		t.revoke(n.KeyID, time.Time{})
		return singleResult(nil)
	}
	if e.Stolen {
		t.recordTheft(e)
	}
	t.distrustNode(e.ID, e.Stolen)
	t.delete(key)
	t.revoke(n.KeyID, time.Time{})
	t.dropCoordinatorLeases(e.ID)
	levels := t.levels()
	delete(levels.Nodes, e.ID)
	t.putLevels(levels)
	return singleResult(nil)
}
