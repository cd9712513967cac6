package api

import (
	"path"
	"slices"
	"strings"
	"time"
	"unicode"
)

const (
	maxAcceptedPackages = 20
	maxExceptionReason  = 500 // bytes
)

// AcceptRequest accepts that machines keep security updates back, or with Exclude makes them do so.
type AcceptRequest struct {
	// Packages are names, or patterns with *. In an exclusion each may end with =VERSION, and then means only that version.
	Packages []string  `json:"packages" cbor:"1,keyasint"`
	Selector Selector  `json:"selector" cbor:"2,keyasint"`
	Reason   string    `json:"reason" cbor:"3,keyasint"`
	Until    time.Time `json:"until" cbor:"4,keyasint"` // when the acceptance ends; an exclusion needs no end
	// Exclude makes it an exclusion: no patch set installs the packages on the machines.
	Exclude bool `json:"exclude,omitempty" cbor:"5,keyasint,omitempty"`
}

// Validate returns a CodeInvalid error if the request is incomplete or too long.
func (r AcceptRequest) Validate() error {
	noun := "exception"
	if r.Exclude {
		noun = "exclusion"
	}
	if len(r.Packages) == 0 || len(r.Packages) > maxAcceptedPackages {
		return Errorf(CodeInvalid, "an %s names 1 to %d packages", noun, maxAcceptedPackages).WithHint("use a pattern, such as 'linux-*'")
	}
	for _, p := range r.Packages {
		if err := r.validatePackage(p); err != nil {
			return err
		}
	}
	if strings.TrimSpace(r.Reason) == "" || len(r.Reason) > maxExceptionReason || strings.ContainsFunc(r.Reason, unicode.IsControl) {
		return Errorf(CodeInvalid, "an %s needs a reason: one line of up to %d bytes", noun, maxExceptionReason).WithHint("tell auditors why, with --reason")
	}
	return r.Selector.Validate()
}

func (r AcceptRequest) validatePackage(entry string) error {
	isName := func(name string) bool {
		return len(name) <= MaxIDLength && ValidPackage(strings.ReplaceAll(name, "*", "x"))
	}
	name, version, hasVersion := strings.Cut(entry, "=")
	switch {
	case !r.Exclude && !isName(entry):
		return Errorf(CodeInvalid, "%.130q is not the name of a package", entry).WithHint("list what is kept back: redflag patches --security")
	case !isName(name), hasVersion && !ValidPackageVersion(version):
		return Errorf(CodeInvalid, "%.130q is neither the name of a package nor NAME=VERSION", entry).WithHint("list the missing updates: redflag patches")
	}
	return nil
}

// Acceptance is an operator's decision to live without updates that machines keep back. These machines
// are still lacking, but not overdue, and reports list the updates apart.
type Acceptance struct {
	AcceptRequest
	ID   int       `json:"id" cbor:"10,keyasint"`
	By   string    `json:"by" cbor:"11,keyasint"`   // the operator who decided
	From time.Time `json:"from" cbor:"12,keyasint"` // when the acceptance began
	// WithdrawnBy is the operator who has ended it early. Until is then the time of that.
	WithdrawnBy string `json:"withdrawn_by,omitempty" cbor:"13,keyasint,omitempty"`
}

// Exclusion is an Acceptance with Exclude that is in force.
type Exclusion struct {
	Acceptance
	// OldAgents is always empty. The event agents_outdated lists the agents that must be updated.
	OldAgents []string `json:"old_agents,omitempty"`
	// Waiting is always empty, because no rollout waits for an exclusion.
	Waiting []string `json:"waiting,omitempty"`
}

// EndedAt reports whether the acceptance is over at a time.
func (a *Acceptance) EndedAt(at time.Time) bool { return !a.Until.IsZero() && !at.Before(a.Until) }

// Covers reports whether the acceptance holds for every version of a package at a time, on the machines that it selects.
func (a *Acceptance) Covers(name string, at time.Time) bool {
	return !at.Before(a.From) && !a.EndedAt(at) && slices.ContainsFunc(a.Packages, func(pattern string) bool {
		ok, _ := path.Match(pattern, name) // Validate allows no malformed pattern
		return ok
	})
}
