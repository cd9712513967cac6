// Package deltaproto has the messages with which an agent gets a delta for a package, a layer or a list from a node,
// and the rules for when a delta pays, and in which form.
//
// A delta is only another way to get content whose SHA-256 is known. Nothing in an answer is trusted, and an
// answer must never name a path or an option of a program.
package deltaproto

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"time"

	"redflag/api"
	"redflag/internal/deltas/pkgbase"
	"redflag/internal/deltas/rebuild"
)

// Path is the route to which an agent posts a Request, until the Answer is no longer Pending.
const Path = "/v1/deltas"

// HoldTime is how long a node holds a Request for a delta that it is making.
const HoldTime = 5 * time.Second

// LeastSize is the size in bytes below which a file is not worth a request.
const LeastSize = 32 << 10

// Request asks for the delta between two versions.
type Request struct {
	Result api.Content `json:"result"`
	// Base is the earlier file. With Installed it is the package that was installed, and optional.
	Base api.Content `json:"base,omitzero"`
	// Installed names the files of a package that the agent has instead of Base.
	Installed *pkgbase.Name `json:"installed,omitempty"`
	// Unpacked asks for a plain patch of payload/delta between the contents of two compressed files.
	Unpacked bool `json:"unpacked,omitempty"`
	// Failed reports that the delta has not given Result. The node then offers it no longer.
	Failed bool `json:"failed,omitempty"`
	// Version is the rebuild.Version of the agent.
	Version int `json:"version,omitempty"`
	// Form is the most demanding form that the agent accepts. It counts only with Installed.
	Form Form `json:"form,omitempty"`
}

// Validate returns a CodeInvalid error if r does not name two versions.
func (r *Request) Validate() error {
	if r.Installed != nil && r.Unpacked {
		return api.Errorf(api.CodeInvalid, "an installed package cannot be unpacked")
	}
	if r.Installed != nil {
		if err := r.Installed.Validate(); err != nil {
			return err
		}
	}
	if r.Installed == nil || r.Base.SHA256 != "" {
		if err := r.Base.Validate(); err != nil {
			return err
		}
	}
	return r.Result.Validate()
}

// Key identifies the pair of versions. It is a SHA-256 in hex.
func (r *Request) Key() string {
	base := r.Base.SHA256
	if n := r.Installed; n != nil {
		base = fmt.Sprint(n.List, n.Slim, n.Without)
	}
	if r.Unpacked {
		base += " unpacked"
	}
	sum := sha256.Sum256([]byte(r.Result.SHA256 + " " + base))
	return hex.EncodeToString(sum[:])
}

// Outcome says what has become of a request.
type Outcome string

// The outcomes.
const (
	Pending Outcome = "pending"
	Ready   Outcome = "ready"
	NoBase  Outcome = "no_base" // the nodes cannot get the earlier version
	NoGain  Outcome = "no_gain" // the delta is too large
	Failed  Outcome = "failed"
	// Compressor means that the compression of the result cannot be reproduced. Agents without a Version get NoGain.
	Compressor Outcome = "compressor"
)

// Answer is the answer of a node.
type Answer struct {
	Outcome Outcome `json:"outcome"`
	// Delta is content of the node's mirror. Like the info hash of a private layer, its SHA-256 is all that a member
	// needs to get it, and so is told only to callers who may have both versions.
	Delta api.Content   `json:"delta,omitzero"`
	Needs rebuild.Needs `json:"needs,omitzero"`
	// Form is the lightest form that gives this delta; missing for Quick.
	Form Form `json:"form,omitempty"`
	// Unpacked confirms Request.Unpacked. Modified is then the origin's time of the result.
	Unpacked bool      `json:"unpacked,omitempty"`
	Modified time.Time `json:"modified,omitzero"`
	// Probes are checked by the agent before it fetches the delta.
	Probes []rebuild.Probe `json:"probes,omitempty"`
}
