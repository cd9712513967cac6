package api

import "time"

// SignedCommand is a command that a node signed for one agent. The agent trusts only
// Payload. Because Payload is signed as bytes, a later version can add fields to a
// command without breaking the signature for an agent that does not know them.
type SignedCommand struct {
	Payload     []byte `json:"payload"`     // JSON of SignedCommandBody
	Certificate []byte `json:"certificate"` // of the node that signed, PEM
	Signature   []byte `json:"signature"`   // Ed25519
}

// SignedCommandBody is the signed content of a SignedCommand.
type SignedCommandBody struct {
	Agent     string    `json:"agent"`
	Command   Command   `json:"command"`
	NotBefore time.Time `json:"not_before"`
	NotAfter  time.Time `json:"not_after"`
}

// SignedCommandLife is how long an agent may accept a command after it was signed. A node
// signs a command again each time that it leases it.
const SignedCommandLife = 24 * time.Hour

// TrustSeen tells a node which trust data an agent already has.
type TrustSeen struct {
	Authorities uint64 `json:"authorities"` // version of the CA bundle
	Revoked     uint64 `json:"revoked"`     // version of the revocation list
	// Machine is a hash of the machine's own id. It differs on a machine that runs
	// from a copied disk.
	Machine string `json:"machine,omitempty"`
	// Region is the region in the agent's certificate. Agents that send it accept a certificate for
	// another region.
	Region string `json:"region,omitempty"`
	// CSR requests a new certificate for the enrolled key (PKCS #10, DER).
	CSR []byte `json:"csr,omitempty"`
	// Signed is the newest metadata that the agent has verified.
	Signed SignedVersions `json:"signed,omitzero"`
}

// SignedVersions are versions of the metadata that says which keys are valid.
type SignedVersions struct {
	Root    int64 `json:"root,omitempty"`    // the version of the root metadata
	Targets int64 `json:"targets,omitempty"` // the version of the targets metadata
}

// TrustNews is the trust data that an agent does not have yet. Empty fields have
// not changed.
type TrustNews struct {
	AuthoritiesVersion uint64 `json:"authorities_version,omitempty"`
	Authorities        []byte `json:"authorities,omitempty"` // PEM bundle
	RevokedVersion     uint64 `json:"revoked_version,omitempty"`
	// Revoked is the complete list of the key ids of revoked members.
	Revoked     []string `json:"revoked,omitempty"`
	Certificate []byte   `json:"certificate,omitempty"` // PEM, in answer to TrustSeen.CSR
	// Region is the agent's new region if an operator has moved it. The agent then requests a certificate.
	Region string `json:"region,omitempty"`
}

// Incident is something that an agent refused for security reasons.
type Incident struct {
	At      time.Time `json:"at"`
	Class   string    `json:"class"` // such as "order" or "verify"
	Detail  string    `json:"detail"`
	Command string    `json:"command,omitempty"`
	Node    string    `json:"node,omitempty"` // node that sent it
}

// MaxIncidents is the largest number of incidents in one poll.
const MaxIncidents = 16

// RenewRequest requests a certificate after the old one has expired. It needs no
// client certificate: only the holder of the enrolled key can use the answer.
type RenewRequest struct {
	AgentID string `json:"agent_id"`
	CSR     []byte `json:"csr"`
	// Moves says that the agent accepts a certificate for another region.
	Moves bool `json:"moves,omitempty"`
}

// RenewResponse is the new certificate and the current CA bundle.
type RenewResponse struct {
	Certificate []byte `json:"certificate"`
	Authorities []byte `json:"authorities"`
}

// CAStage is the stage of a rotation of the cluster's CA.
type CAStage string

// The stages of a CA rotation, in order. Each stage begins when every member has
// confirmed the previous one.
const (
	CASteady  CAStage = ""        // no rotation, one authority
	CASpread  CAStage = "spread"  // all members get the next authority, but it does not sign yet
	CAReissue CAStage = "reissue" // the next authority signs, and every member gets a new certificate
)

// MaxCAWaiting is the largest number of members that a CAStatus lists.
const MaxCAWaiting = 100

// CAStatus is the state of the cluster's certificate authorities.
type CAStatus struct {
	Stage       CAStage       `json:"stage"`
	Since       time.Time     `json:"since,omitzero"` // when the current phase began
	Authorities []CAAuthority `json:"authorities"`    // the signing one first
	// Bundle holds all authorities (PEM), for clients that verify the servers.
	Bundle []byte `json:"bundle"`
	// Waiting lists members that have not confirmed the stage, at most MaxCAWaiting.
	Waiting []string `json:"waiting,omitempty"`
}

// CAAuthority is one certificate of the CA bundle.
type CAAuthority struct {
	ID       string    `json:"id"`        // key id, hex
	NotAfter time.Time `json:"not_after"` // when the certificate expires
}

// CAAdvance starts the next stage of a CA rotation.
type CAAdvance struct {
	// Force does not wait for members that have not confirmed. Those have to enrol
	// again.
	Force bool `json:"force,omitempty"`
}

// RevokeRequest revokes a member permanently.
type RevokeRequest struct {
	Reason string `json:"reason,omitempty"`
}
