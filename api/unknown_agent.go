package api

import "time"

// UnknownAgent is a machine that polls with a certificate of the cluster, which has no agent with that
// key: the machine enrolled after the backup that the cluster was restored from.
type UnknownAgent struct {
	ID string `json:"id"`
	AdmitRequest
	// Replaces says that the cluster has an agent with this ID and another key.
	Replaces bool      `json:"replaces,omitempty"`
	From     string    `json:"from"` // the address of the last poll
	LastPoll time.Time `json:"last_poll"`
}

// AdmitRequest enrols an UnknownAgent. Key and region come from its certificate; the rest is its claim.
type AdmitRequest struct {
	KeyID   string            `json:"key_id"` // identifies the key of the machine's certificate
	Region  string            `json:"region"`
	Labels  map[string]string `json:"labels,omitempty"`  // the labels that the agent gets
	Machine string            `json:"machine,omitempty"` // the identity that the machine claims
}
