package api

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"time"
)

// AuditRecord is one line of the audit log: who did what, from where. Each record
// holds the hash of the previous one, so that changing or removing a record breaks
// the chain.
type AuditRecord struct {
	Seq           uint64    `json:"seq" cbor:"1,keyasint"`    // the position in the audit log
	At            time.Time `json:"at" cbor:"2,keyasint"`     // when it was recorded
	Who           string    `json:"who" cbor:"3,keyasint"`    // operator, node or agent
	Action        string    `json:"action" cbor:"4,keyasint"` // such as "POST /v1/rollouts"
	Target        string    `json:"target" cbor:"5,keyasint"` // path or command
	Detail        string    `json:"detail" cbor:"6,keyasint"` // the request, truncated
	From          string    `json:"from" cbor:"7,keyasint"`   // address of the caller
	Node          string    `json:"node" cbor:"8,keyasint"`   // that received the request
	CorrelationID string    `json:"correlation_id" cbor:"9,keyasint"`
	Prev          string    `json:"prev" cbor:"10,keyasint"` // hash of the previous record
	Hash          string    `json:"hash" cbor:"11,keyasint"` // of this record
	// Signed says that every node has verified the signature of the operator Who. Other
	// records are what Node says.
	Signed bool `json:"signed,omitempty" cbor:"12,keyasint,omitempty"`
	// Summary is what Words returns. Nodes add it to their answers; it is not stored.
	Summary string `json:"summary,omitempty" cbor:"-"`
}

// Digest returns the value that Hash must have: the SHA-256 of the record without
// Hash and Summary.
func (r AuditRecord) Digest() string {
	r.Hash, r.Summary = "", ""
	b, err := json.Marshal(r)
	if err != nil {
		return "" // cannot happen: every field can be encoded
	}
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

// VerifyAudit returns the first of consecutive records whose hash is wrong or that
// does not continue the chain, or nil. The first record may continue any chain.
func VerifyAudit(records []AuditRecord) *AuditRecord {
	for i := range records {
		r := &records[i]
		if r.Digest() != r.Hash || (i > 0 && (r.Prev != records[i-1].Hash || r.Seq != records[i-1].Seq+1)) {
			return r
		}
	}
	return nil
}
