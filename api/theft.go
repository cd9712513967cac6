package api

import "time"

// Theft is a stolen node that was removed from the cluster, and what is left to do.
type Theft struct {
	Node string `json:"node"`
	// Since is when the thief may have had the node first.
	Since     time.Time `json:"since"`
	RemovedAt time.Time `json:"removed_at"` // when the node was removed
	// Left lists the keys that the node could decrypt and that the cluster still uses.
	Left []TheftKey `json:"left,omitempty"`
	// Changes lists what the thief may have created, changed or read since, newest first.
	Changes []TheftChange `json:"changes,omitempty"`
	// More is the number of changes that are not listed.
	More int `json:"more,omitempty"`
}

// TheftKey is a key that every node of the cluster can use.
type TheftKey string

// The keys that must be replaced after a theft, in this order: the sealing key encrypts
// the others.
const (
	TheftSealingKey TheftKey = "sealing-key"
	TheftCA         TheftKey = "ca"
	TheftOnlineKey  TheftKey = "online-key"
)

// TheftChange is something that an operator has to keep or revoke after a theft.
type TheftChange struct {
	Kind string    `json:"kind"` // operator, token, setting, node or agent
	Name string    `json:"name"`
	At   time.Time `json:"at"` // when it was created or changed
	// Reason says why it is listed.
	Reason string `json:"reason"`
	// Revoke is the command that revokes it.
	Revoke string `json:"revoke"`
}

// SealingKey is the answer of a node that has a sealing key, for another node.
type SealingKey struct {
	Key []byte `json:"key"`
}

// TakeSealingKey requests a node to get a sealing key from the others, as soon as it has
// applied the log up to Index: until then it may not know that a node was removed.
type TakeSealingKey struct {
	ID    string `json:"id"`
	Index uint64 `json:"index"`
}
