package state

import (
	"time"

	"redflag/api"
)

// PutNode adds a node to the cluster, or changes the address, the region or the
// vote of an existing one. A new node needs a token, except the first one. An id
// that belongs to an agent, or to a node with another key, is a conflict. With a
// token an existing node does not change: any node can propose that.
type PutNode struct {
	Node            api.Node `cbor:"1,keyasint"`
	TokenID         string   `cbor:"2,keyasint,omitempty"`
	TokenSecretHash []byte   `cbor:"3,keyasint,omitempty"`
}

func (PutNode) entryType() EntryType { return TypePutNode }

func (e PutNode) apply(t *tx) []*api.Error { return single(e.put(t)) }

func (e PutNode) put(t *tx) *api.Error {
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
			return e.repeats(&have)
		}
		have.Region, have.MeshAddr, have.NonVoter = e.Node.Region, e.Node.MeshAddr, e.Node.NonVoter
		t.put(key, have)
		return nil
	}
	if err := e.admit(t); err != nil {
		return err
	}
	node := e.Node
	node.EnrolledAt = t.now
	t.put(key, node)
	return nil
}

// repeats accepts the repeated enrolment of a node, which announces its other changes itself.
func (e PutNode) repeats(have *api.Node) *api.Error {
	if have.Region != e.Node.Region {
		return api.Errorf(api.CodeConflict, "node %s is in region %s", have.ID, have.Region).
			WithHint("start it with --region %s, or choose another id", have.Region)
	}
	return nil
}

// admit checks whether a new node may join, and uses a seat of its token.
func (e PutNode) admit(t *tx) *api.Error {
	first := !t.any(keyNode)
	if !first { // first, so that a caller without a token cannot find out which ids exist
		token, err := t.token(api.TokenNode, e.TokenID, e.TokenSecretHash)
		if err != nil {
			return err
		}
		if err := token.Token.CheckMember(e.Node.ID, e.Node.Region, nil); err != nil {
			return refusal(err)
		}
	}
	if t.get(idKey(keyAgent, e.Node.ID), &agentRow{}) {
		return nameTaken(e.Node.ID, "an agent")
	}
	if t.get(idKey(keyRevoked, e.Node.KeyID), &revocation{}) {
		return api.Errorf(api.CodeDenied, "node %s was removed with this key", e.Node.ID).
			WithHint("join with an empty --data-dir: the node then has a new key")
	}
	if first {
		return nil
	}
	return t.spendUse(api.TokenNode, e.TokenID, e.TokenSecretHash)
}

func (e PutNode) validate() *api.Error {
	if err := checkID("node", e.Node.ID); err != nil {
		return refusal(err)
	}
	if err := checkID("region", e.Node.Region); err != nil {
		return refusal(err)
	}
	if e.Node.MeshAddr == "" || len(e.Node.MeshAddr) > maxAddress {
		return api.Errorf(api.CodeInvalid, "node %s needs a mesh address", e.Node.ID).
			WithHint("use host:port, %d bytes at most", maxAddress)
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

// RemoveNode removes a node and revokes its key: members refuse its certificate,
// and agents refuse the orders that it signed. Of a stolen node, the state remembers
// which keys it could decrypt, until they are replaced.
type RemoveNode struct {
	ID     string `cbor:"1,keyasint"`
	Stolen bool   `cbor:"2,keyasint,omitempty"`
	// Since is when the thief may have had the node first; zero means now.
	Since time.Time `cbor:"3,keyasint,omitzero"`
	// KeyOnly revokes the node's key, and leaves the rest to an operator. It counts only in Machine.Amend.
	KeyOnly bool `cbor:"4,keyasint,omitempty"`
}

func (RemoveNode) entryType() EntryType { return TypeRemoveNode }

func (e RemoveNode) level() int {
	if e.Stolen {
		return levelThefts
	}
	return 1
}

func (e RemoveNode) apply(t *tx) []*api.Error {
	key := idKey(keyNode, e.ID)
	var n api.Node
	if !t.get(key, &n) {
		if t.theftAfterBackup(e) {
			t.recordTheft(e)
			return single(nil)
		}
		return single(api.Errorf(api.CodeNotFound, "node %q is not known", e.ID))
	}
	if e.KeyOnly && t.machine.amends {
		t.revoke(n.KeyID, time.Time{})
		return single(nil)
	}
	if e.Stolen {
		t.recordTheft(e)
	}
	t.distrust(e.ID, e.Stolen)
	t.delete(key)
	t.revoke(n.KeyID, time.Time{})
	t.dropCoordinator(e.ID)
	levels := t.levels()
	delete(levels.Nodes, e.ID)
	t.putLevels(levels)
	return single(nil)
}
