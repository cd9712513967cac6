// Package policy carries out standing policies: on each of its dates, a policy approves the updates that its machines
// lack, and rolls them out. Between two dates, a person can send a Fix with the same rules.
//
// A run reads all that it needs from the cluster, and every step can be repeated. The package must never keep a state
// of its own, and a run must never sign with a key that can sign more than patch sets.
package policy

import (
	"regexp"
	"strings"
	"time"

	"redflag/api"
	"redflag/policy/drafting"
)

// Policy says when to approve which updates, and how to roll them out.
type Policy struct {
	// Name is the end of the names of its patch sets and rollouts.
	Name string
	// File is where the policy was read from, and Text is what that has. A report shows both.
	File, Text string
	// When has the dates. From the start of the window to its end, each run looks for updates until it finds some. If
	// no run has, the first one afterwards looks once more.
	When api.Window
	// Scan makes the machines scan first.
	Scan bool
	// WithdrawAfter is the age from which the policy withdraws those of its sets that are no longer assigned; 0 for never.
	WithdrawAfter time.Duration
	// Approval selects the machines and the updates.
	Approval *drafting.Approval
	Install  *api.Install
	Plan     api.Plan
}

// validName matches what can be the end of a version. A dot would be that of a follow-up.
var validName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9-]{0,63}$`)

// Validate returns a CodeInvalid error for a policy that cannot be carried out.
func (p *Policy) Validate() error {
	if !validName.MatchString(p.Name) {
		return api.Errorf(api.CodeInvalid, "%.80q cannot be the name of a policy", p.Name).WithHint("use up to 64 of the letters a to z, digits and -, as in name: monthly")
	}
	if p.WithdrawAfter < 0 {
		return api.Errorf(api.CodeInvalid, "withdraw-after is negative").WithHint("write an age, such as 180d")
	}
	confined := *p.Install
	confined.Confined = true
	if err := confined.Validate(); err != nil {
		return err
	}
	if err := p.Approval.Rule.Validate(); err != nil {
		return err
	}
	req := p.rollout(p.setOf(time.Now().Format(time.DateOnly)))
	return req.Validate()
}

// setOf returns the name of the patch set of a date, which is also the ID of its rollout.
func (p *Policy) setOf(date string) string { return date + "-" + p.Name }

// extraMark matches what the name of an extra set has after its date.
var extraMark = regexp.MustCompile(`\.[a-z]+-[0-9a-f]{8}$`)

// dateOf returns the date of one of the policy's sets, or of the base of an extra set. ok is false for any other version.
func (p *Policy) dateOf(set string) (date time.Time, ok bool) {
	text, found := strings.CutSuffix(set, "-"+p.Name)
	date, err := time.Parse(time.DateOnly, extraMark.ReplaceAllString(text, ""))
	return date, found && err == nil
}

func (p *Policy) rollout(set string) api.CreateRolloutRequest {
	return api.CreateRolloutRequest{ID: set, Kind: api.KindInstall, Artifact: api.PatchesArtifact, Version: set, Selector: p.Approval.Machines, Plan: p.Plan}
}

// terms returns the policy's selector as the API takes it in a query.
func (p *Policy) terms() []string { return strings.Fields(p.Approval.Machines.String()) }

// approvalFrom returns the approval for one draft of the policy. base is nil for the set of a date.
func (p *Policy) approvalFrom(base *drafting.Base) *drafting.Approval {
	approval := *p.Approval
	approval.Policy = p.Name
	approval.Base = base
	return &approval
}
