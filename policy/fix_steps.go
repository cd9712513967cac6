package policy

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/internal/base/text"
	"redflag/policy/blocked"
	"redflag/policy/drafting"
	"redflag/publish"
	"redflag/trust"
)

// Step is one rollout of a fix: an install or a reboot, for machines with the same rules.
type Step struct {
	// Policy is empty for machines without one. The rules come from File, or from the signed set FromSet.
	Policy  string `json:"policy,omitempty"`
	File    string `json:"file,omitempty"`
	FromSet string `json:"from_set,omitempty"`
	// Install and RebootForServices are the rules that a new set is signed with.
	Install           *api.Install `json:"install"`
	RebootForServices bool         `json:"reboot_for_services,omitempty"`

	Agents  []string                 `json:"agents"`
	Rollout api.CreateRolloutRequest `json:"rollout"`
	// Plan is that of Rollout with the cluster's defaults, or nil if the cluster has not told it.
	Plan *api.Plan `json:"plan,omitempty"`
	// Started says that the rollout exists already.
	Started bool `json:"started,omitempty"`
	// After has the rollouts of the steps with canaries, which must have succeeded before this step starts.
	After []string `json:"after,omitempty"`
	// Beside is a slower rollout of the same set, which stays open.
	Beside string `json:"beside,omitempty"`
	// Draft is nil unless a set has to be signed.
	Draft  *drafting.Draft  `json:"draft,omitempty"`
	DryRun *drafting.DryRun `json:"rehearsal,omitempty"`
	// Packages has what a new install rollout brings, also if its set is signed already.
	Packages []api.PatchPackage `json:"-"`

	approval *drafting.Approval
	signed   bool
	// replaces is a slower rollout that would reboot the machines a second time.
	replaces string
	// hasCanary says that the rollout has a canary.
	hasCanary bool
}

// planning is the work of Fix.Plan for one group.
type planning struct {
	*Fix

	group   *group
	finding *Finding
	signed  trust.TargetsSummary // by the role of the fix
	all     []api.Rollout        // the newest first
	blocks  []api.PatchBlock
}

// Plan returns what is left to do. A problem keeps the fix from some machines, but not from those of other policies.
func (f *Fix) Plan(ctx context.Context, d *Finding) (steps []*Step, problems []error, err error) {
	if len(inState(d.Machines, FixMissing, FixNotRunning)) == 0 {
		return nil, nil, nil
	}
	groups, err := f.groups(ctx, d)
	if err != nil {
		return nil, nil, err
	}
	p := planning{Fix: f, finding: d}
	if p.signed, err = f.ownSets(ctx); err != nil {
		return nil, nil, err
	}
	if p.all, err = api.List[api.Rollout](ctx, f.Client, "/v1/rollouts", nil, 0); err != nil {
		return nil, nil, err
	}
	if p.blocks, err = blocked.List(ctx, f.Client); err != nil {
		return nil, nil, err
	}
	steps, problems = p.stepsFor(ctx, groups)
	for _, s := range steps {
		if err := f.completePlan(ctx, s); err != nil {
			return nil, nil, err
		}
	}
	return steps, problems, ctx.Err()
}

// stepsFor returns the steps of all groups, those with canaries first.
func (p *planning) stepsFor(ctx context.Context, groups []group) (steps []*Step, problems []error) {
	var stuck []*FixMachine // canaries
	for i := range groups {
		p.group = &groups[i]
		planned, err := p.steps(ctx)
		if err != nil {
			problems = append(problems, err)
		}
		if err != nil && !slices.ContainsFunc(planned, func(s *Step) bool { return s.hasCanary }) {
			stuck = append(stuck, inState(p.group.canaries(), FixMissing)...)
		}
		steps = append(steps, planned...)
	}
	steps, err := putCanariesFirst(steps, stuck)
	if err != nil {
		problems = append(problems, err)
	}
	return steps, problems
}

// steps returns the steps of the group. An error of the install rules out the reboot, and one of the reboot leaves the install.
func (p *planning) steps(ctx context.Context) ([]*Step, error) {
	install, err := p.install(ctx)
	if err != nil {
		return nil, err
	}
	reboot, err := p.reboot(install)
	steps := slices.DeleteFunc([]*Step{install, reboot}, func(s *Step) bool { return s == nil })
	for _, s := range steps {
		s.hasCanary = slices.ContainsFunc(p.group.canaries(), func(m *FixMachine) bool { return s.Rollout.Selector.Matches(m.record) })
	}
	return steps, err
}

// ownSets returns what the role of the fix has signed.
func (f *Fix) ownSets(ctx context.Context) (trust.TargetsSummary, error) {
	repo := f.Keys.Repo
	if f.Role == "" {
		return trust.CheckTargets(repo.Root(), repo.Targets(), time.Time{})
	}
	files, err := publish.Delegated(ctx, f.Client, repo)
	if err != nil || files[f.Role] == nil {
		return trust.TargetsSummary{}, err
	}
	return trust.CheckDelegated(repo.Targets(), f.Role, files[f.Role], time.Time{})
}

var notInSetName = regexp.MustCompile(`[^a-z0-9-]+`)

// mark returns what follows the date in the names of the group's sets and rollouts. It is the same for the same fix with the same rules.
func (p *planning) mark() string {
	const longest = 40
	of := p.group.Approval
	purpose, _ := json.Marshal([]any{p.Targets(), p.Machines, p.group.Name, p.group.Install, of.RebootForServices, of.Remove, of.KeepUnused}) // plain values
	sum := sha256.Sum256(purpose)
	subject := notInSetName.ReplaceAllString(strings.ToLower(p.Targets()[0]), "-")
	return fmt.Sprintf("-fix.%s.%x", subject[:min(len(subject), longest)], sum[:3])
}

// unused returns a name that no set and no rollout has: the given one, or that with a number.
func (p *planning) unused(name string) string {
	for n, candidate := 2, name; ; n++ {
		path := api.TargetPath(api.PatchesArtifact, candidate)
		_, signed := p.signed.Targets[path]
		if !signed && !slices.Contains(p.signed.Withdrawn, path) && !slices.ContainsFunc(p.all, func(o api.Rollout) bool { return o.ID == candidate }) {
			return candidate
		}
		candidate = fmt.Sprintf("%s.%d", name, n)
	}
}

func (p *planning) newStep(kind api.Kind, members []*FixMachine) *Step {
	g := p.group
	s := &Step{Policy: g.Name, File: g.File, FromSet: g.set, Install: g.Install, RebootForServices: g.Approval.RebootForServices, Agents: namesOf(members)}
	s.Rollout = api.CreateRolloutRequest{
		Kind: kind, Selector: p.selectorOf(g, p.finding, members), Plan: p.planFor(g.Plan, members), Reason: "fix " + text.Some(p.Targets(), len(p.Targets()), 3),
	}
	return s
}

// unfinished returns the rollouts of a kind that an earlier call has created for the group, and that are not over.
func (p *planning) unfinished(kind api.Kind) []api.Rollout {
	mark := p.mark()
	return slices.DeleteFunc(slices.Clone(p.all), func(o api.Rollout) bool {
		return o.Kind != kind || o.IsOver() || o.FollowUpOf != "" || o.RetryOf != "" || !strings.Contains(o.ID, mark) || p.isOvertaken(&o)
	})
}

// isOvertaken reports whether a running install has nothing left to do, because the faster one beside it is done.
func (p *planning) isOvertaken(o *api.Rollout) bool {
	return o.Kind == api.KindInstall && hasWork(o) && slices.ContainsFunc(p.all, func(faster api.Rollout) bool {
		isBeside := strings.HasPrefix(faster.ID, o.ID+".") && faster.Version == o.Version && faster.FollowUpOf+faster.RetryOf == ""
		return isBeside && faster.State == api.RolloutDone && faster.Failures() == 0
	})
}

// takeOver makes a step continue an earlier rollout, and reports whether that will do for some machines. A stopped
// rollout always does, so that repeating the command never passes a halt. An install that is too slow gets a faster
// rollout beside it: an abort would block its versions, and it finds nothing left to do.
func (p *planning) takeOver(s *Step, o *api.Rollout, machines []*FixMachine) bool {
	if o.State == api.RolloutDone && !hasWork(o) && len(machines) > 0 { // only its soaks are left
		return false
	}
	running := hasWork(o)
	if running && slices.ContainsFunc(machines, func(m *FixMachine) bool { return !o.Selector.Matches(m.record) }) {
		return false
	}
	s.Rollout.Version = o.Version
	if running && p.isSlower(o) {
		s.Rollout.ID = p.unused(o.ID)
		s.Rollout.Selector = o.Selector // with its canaries, which may have the fix without having proved it
		s.Rollout.Plan.Waves = namedWaves(&o.Plan)
		s.Rollout.Plan.Soak, s.Rollout.Plan.NoSoak = o.Plan.Soak, o.Plan.NoSoak
		s.Beside = o.ID
		return true
	}
	s.continues(o)
	return true
}

// continues makes a step that of an existing rollout.
func (s *Step) continues(o *api.Rollout) {
	s.Started, s.Plan = true, &o.Plan
	s.Rollout = api.CreateRolloutRequest{ID: o.ID, Kind: o.Kind, Artifact: o.Artifact, Version: o.Version, Selector: o.Selector, Plan: o.Plan}
}

// install returns the step for the machines that lack the fix, or nil. Those of which nothing is known get it too: a set
// changes nothing on a machine that does not need it.
func (p *planning) install(ctx context.Context) (*Step, error) {
	missing := inState(p.group.machines, FixMissing)
	members := slices.DeleteFunc(inState(p.group.machines, FixMissing, FixUnknown), func(m *FixMachine) bool { return m.hidesServices })
	s := p.newStep(api.KindInstall, members)
	s.Rollout.Artifact = api.PatchesArtifact
	earlier := p.unfinished(api.KindInstall)
	if len(missing) == 0 { // a machine may be between its install and its reboot
		if len(earlier) > 0 && p.takeOver(s, &earlier[0], nil) {
			return s, nil
		}
		return nil, nil //nolint:nilnil // documented
	}
	s.approval = p.approvalFor(s.Rollout.Selector)
	draft, err := s.approval.Draft(ctx)
	if err != nil {
		return nil, err
	}
	draft.Set.Excepted = nil // the exceptions are the policy's, so they name no culprit
	if len(wanted(draft)) == 0 {
		p.Show(draft, nil)
		return nil, api.Errorf(api.CodeConflict, "no update of the fix can be installed on %s", text.Some(s.Agents, len(s.Agents), mostNamed)).
			WithHint("see the warnings above; otherwise the package is on hold or excluded (redflag patches says so), or the policy leaves it out with except:")
	}
	for _, o := range earlier {
		set, err := readSigned(ctx, p.Client, p.signed, o.Version)
		if err == nil && hasAll(set, draft) && p.takeOver(s, &o, missing) {
			return s, nil
		}
	}
	if p.Unattended && len(draft.Passed) > 0 {
		b := draft.Passed[0]
		return nil, api.Errorf(api.CodeConflict, "the fix is blocked: %s, because %s", blocked.Versions(b, mostNamed), blocked.Why(b)).
			WithHint("read redflag rollout show %s; to install these versions anyway, repeat the command without --yes", b.Rollout)
	}
	s.Packages = draft.Set.Packages
	if name := p.signedInVain(ctx, draft); name != "" {
		p.Show(draft, nil)
		s.Rollout.ID = name
		s.Rollout.Version = name
		return s, nil
	}
	return p.withNewSet(ctx, s, draft)
}

// approvalFor returns the approval of a person who follows the group's policy. Of the policy's choice of updates only its
// exceptions count: the fix is wanted now, however young it is.
func (p *planning) approvalFor(machines api.Selector) *drafting.Approval {
	approval := *p.group.Approval
	approval.Machines = machines
	if len(machines.Agents) > mostListed { // they would not fit into a URL
		approval.Machines = p.Machines
	}
	approval.Tested = nil
	approval.SameRelease = true
	approval.Progress = p.Default.Approval.Progress
	approval.Rule = publish.PatchRule{Except: approval.Rule.Except, Updates: p.finding.updates}
	return &approval
}

// signedInVain returns a recent set with all of a draft that an interrupted call has signed and not rolled out, or "".
func (p *planning) signedInVain(ctx context.Context, draft *drafting.Draft) string {
	mark := p.mark()
	for _, name := range newestSets(p.signed) {
		if !strings.Contains(name, mark) || slices.ContainsFunc(p.all, func(o api.Rollout) bool { return o.Version == name }) {
			continue
		}
		set, err := readSigned(ctx, p.Client, p.signed, name)
		if err == nil && time.Since(set.Frozen) < day && hasAll(set, draft) && slices.Equal(set.Passes, draft.Set.Passes) {
			return name
		}
	}
	return ""
}

func (p *planning) withNewSet(ctx context.Context, s *Step, draft *drafting.Draft) (_ *Step, err error) {
	if s.approval.Within > 0 {
		if s.DryRun, err = s.approval.DryRun(ctx, draft); err != nil {
			return nil, err
		}
	}
	s.Draft = draft
	s.Rollout.ID = p.unused(time.Now().Format(time.DateOnly) + p.mark())
	s.Rollout.Version = s.Rollout.ID
	return s, nil
}

// Sign signs the set of a step, if that is still to do. Start then needs no keys.
func (f *Fix) Sign(ctx context.Context, s *Step) error {
	if s.Draft == nil {
		return nil
	}
	s.approval.Client = f.Client // a new sign-in may have replaced it
	if s.signed {
		return nil
	}
	err := f.publish(ctx, f.Role, f.Warn, s.approval, s.Draft, s.Rollout.Version, s.Install)
	s.signed = err == nil
	return err
}

// Start signs the set of a step and creates its rollout, as far as that is still to do.
func (f *Fix) Start(ctx context.Context, s *Step) error {
	if s.Started {
		return nil
	}
	if err := f.Sign(ctx, s); err != nil {
		return err
	}
	if s.Draft != nil {
		if err := awaitRegions(ctx, s.approval, s.Rollout.Version, f.Warn); err != nil {
			return err
		}
	}
	if s.replaces != "" {
		if err := f.cancelAfterSoak(ctx, s.replaces); err != nil {
			return err
		}
	}
	_, err := f.Client.CreateRollout(ctx, s.Rollout)
	s.Started = err == nil
	return err
}
