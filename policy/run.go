package policy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/wire/waits"
	"redflag/policy/drafting"
	"redflag/publish/ceremony"
	"redflag/trust"
	"redflag/trust/signing"
)

// Result says what a run has done about the last date of a policy.
type Result string

// The results.
const (
	NotDue    Result = "not_due"    // an earlier run has dealt with the date
	Due       Result = "due"        // only of a preview: the next run deals with the date
	Quiet     Result = "quiet"      // no update is missing
	Unchanged Result = "unchanged"  // running sets bring the updates that are missing
	Blocked   Result = "blocked"    // only blocked updates are missing
	RolledOut Result = "rolled_out" // the rollout was created
	Stopped   Result = "stopped"    // a rollout of the policy is paused
	Paused    Result = "paused"     // the date waits, because the policy is paused
)

// Outcome describes a run of one policy.
type Outcome struct {
	Policy string `json:"policy"`
	// Result is empty if the run has failed before it had one.
	Result Result `json:"result,omitempty"`
	// Date is the last one that was due, and Next has the starts of the following ones.
	Date string      `json:"date,omitempty"`
	Next []time.Time `json:"next"`
	// Set names the patch set and the rollout that the result is about. With Due, that is a running set which has it all.
	Set string `json:"set,omitempty"`
	// Remainder and CatchUp name the extra sets that the run has rolled out: the rest of a blocked set, and the set for
	// machines that have enrolled or returned since the last patch day. A preview names those that a run would roll out.
	Remainder string `json:"remainder,omitempty"`
	CatchUp   string `json:"catch_up,omitempty"`
	// Renewed is the role whose signature the run has renewed, and Withdrawn has the old sets that it has withdrawn.
	Renewed   string   `json:"renewed,omitempty"`
	Withdrawn []string `json:"withdrawn,omitempty"`
	// Pause is set if the policy is paused.
	Pause *api.PolicyPause `json:"pause,omitempty"`
}

// mostNamed is the number of packages that a warning names.
const mostNamed = 10

// nextDates is the length of Outcome.Next.
const nextDates = 3

// Runner runs policies against one cluster.
type Runner struct {
	Client *api.Client
	// Keys signs. Preview does without it, and otherwise only checks it.
	Keys *ceremony.Keys
	// Level is the zstd level of patch sets.
	Level int
	// Warn reports a problem that does not stop a run, and the next step.
	Warn func(message, next string)
	// Show gets each draft that a run makes, with its rehearsal or nil.
	Show func(*drafting.Draft, *drafting.DryRun)
}

// run is one run of one policy.
type run struct {
	*Runner
	*Policy

	out      Outcome
	due      occasion
	role     trust.Delegation
	signed   trust.TargetsSummary // by the role; empty if it has no file
	signers  []string             // the IDs of the keys that have signed that file
	rollouts []api.Rollout        // of the policy's sets, without follow-ups, the newest first
	// dry is set for a preview.
	dry bool

	// warnings and leftOut are for the report. leftOut is nil unless the run has looked at the package sources.
	warnings []api.PolicyProblem
	leftOut  *api.PolicyProblem
}

func (r *Runner) newRun(p *Policy) *run {
	now := time.Now()
	due, _ := lastOccasion(p.When, now)
	return &run{Runner: r, Policy: p, due: due, out: Outcome{Policy: p.Name, Date: due.date, Next: nextStarts(p.When, now, nextDates)}}
}

// Run does what is due for a valid policy, and reports the result to the cluster.
func (r *Runner) Run(ctx context.Context, p *Policy) (Outcome, error) {
	ctx = api.WithCorrelation(ctx, "")
	one := r.newRun(p)
	failure := one.firstOf(one.run(ctx))
	halt := one.checkHalts()
	if halt != nil { // it has its own event, and has not stopped the run
		one.note(warning(halt))
	}
	one.report(ctx, failure)
	return one.out, one.firstOf(failure, halt)
}

// warnOf warns of an error, unless it is nil.
func (r *run) warnOf(err error) {
	if err != nil {
		r.warn(warning(err))
	}
}

func (r *run) run(ctx context.Context) error {
	if err := r.prepare(ctx); err != nil {
		return err
	}
	if err := r.readRollouts(ctx); err != nil {
		return err
	}
	if err := r.checkPause(ctx); err != nil {
		return err
	}
	if err := r.checkStops(); err != nil {
		return err
	}
	// A step that fails must not keep back the updates of the others.
	errLate := r.catchUp(ctx)
	errDate := r.dealOnce(ctx)
	errRest := r.sendRemainder(ctx)
	return r.firstOf(errDate, errLate, errRest)
}

// firstOf returns the first error that is not nil, and warns of the others. It passes over errPaused.
func (r *run) firstOf(errs ...error) (first error) {
	for _, err := range errs {
		if errors.Is(err, errPaused) {
			continue
		}
		if first == nil {
			first = err
		} else {
			r.warnOf(err)
		}
	}
	return first
}

// dealOnce deals with the last date, unless an earlier run has finished that.
func (r *run) dealOnce(ctx context.Context) error {
	if r.isDone() {
		r.out.Result = NotDue
		return nil
	}
	if r.out.Pause != nil { // it has come during the catch-up
		return errPaused
	}
	if err := r.deal(ctx); err != nil {
		return err
	}
	if found := r.out.Result == RolledOut || r.out.Result == NotDue; !found && time.Now().Before(r.due.end) {
		return nil
	}
	return r.finish(ctx)
}

// isDone reports whether the role has signed that the policy has dealt with its last date. Without that note, the first
// update after a quiet date would go out at once. A date in the future comes from a wrong clock, or from a thief.
func (r *run) isDone() bool {
	noted := r.signed.Policies[r.Name]
	return r.due.date == "" || noted >= r.due.date && noted <= time.Now().AddDate(0, 0, 1).Format(time.DateOnly)
}

func (r *run) readRollouts(ctx context.Context) error {
	all, err := api.List[api.Rollout](ctx, r.Client, "/v1/rollouts", nil, 0)
	r.rollouts = slices.DeleteFunc(all, func(o api.Rollout) bool {
		_, own := r.dateOf(o.Version)
		return !own || o.Kind != api.KindInstall || o.Artifact != api.PatchesArtifact || o.FollowUpOf != ""
	})
	return err
}

// afterStop is the hint for a stopped rollout.
const afterStop = "see why, and what to do: redflag rollout show %s"

// checkStops returns an error while a rollout of the policy is paused. A halt only blocks versions.
func (r *run) checkStops() error {
	for _, o := range r.rollouts {
		if o.State == api.RolloutPaused {
			r.out.Result, r.out.Set = Stopped, o.Version
			return api.Errorf(api.CodeConflict, "nothing starts while rollout %s is %s", o.ID, o.State).WithHint(afterStop, o.ID)
		}
	}
	return nil
}

// checkHalts returns an error while a rollout of the policy is halted. That stops no other update, but the machines
// that have failed need a person, who may watch only the timer.
func (r *run) checkHalts() error {
	if r.out.Result == Stopped {
		return nil
	}
	for _, o := range r.rollouts {
		if o.Cause == api.RolloutUnproved {
			return api.Errorf(api.CodeConflict, "rollout %s is halted, because no machine has tested its updates", o.ID).WithHint("%s", waits.UnprovedAdvice(o.ID))
		}
		if o.State == api.RolloutHalted {
			return api.Errorf(api.CodeConflict, "rollout %s is halted; the policy goes on with the updates that are not blocked", o.ID).WithHint(afterStop, o.ID)
		}
	}
	return nil
}

// deal does the steps for the last date that no earlier run has done.
func (r *run) deal(ctx context.Context) error {
	set := r.setOf(r.due.date)
	if r.isUsed(set) {
		r.out.Result = NotDue
		return nil
	}
	sent, err := r.send(ctx, r.rollout(set), func() (bool, error) { return r.approve(ctx, set) })
	if sent {
		r.out.Result, r.out.Set = RolledOut, set
	}
	return err
}

func (r *run) isSigned(set string) bool {
	_, ok := r.signed.Targets[api.TargetPath(api.PatchesArtifact, set)]
	return ok
}

// isUsed reports whether a set has been rolled out or withdrawn.
func (r *run) isUsed(set string) bool {
	return slices.Contains(r.signed.Withdrawn, api.TargetPath(api.PatchesArtifact, set)) ||
		slices.ContainsFunc(r.rollouts, func(o api.Rollout) bool { return o.Version == set })
}

// send creates a rollout. Unless an earlier run has signed its set, it first calls approve, which may find it needless.
func (r *run) send(ctx context.Context, req api.CreateRolloutRequest, approve func() (bool, error)) (sent bool, err error) {
	if !r.isSigned(req.Version) {
		approved, err := approve()
		if err != nil || !approved {
			return false, err
		}
	}
	if r.dry {
		return true, nil
	}
	if err := awaitRegions(ctx, r.Approval, req.Version, r.warn); err != nil {
		return false, err
	}
	if err := r.checkPause(ctx); err != nil { // the steps above can take an hour
		return false, err
	}
	if err := cmp.Or(r.readRollouts(ctx), r.checkStops()); err != nil {
		return false, err
	}
	_, err = r.Client.CreateRollout(ctx, req)
	return err == nil, err
}

// regionTime is how long a rollout waits until all regions have the files of its set. Machines can wait for the rest.
const regionTime = 10 * time.Minute

func awaitRegions(ctx context.Context, approval *drafting.Approval, set string, warn func(message, next string)) error {
	limited, cancel := context.WithTimeout(ctx, regionTime)
	defer cancel()
	if status, err := approval.Wait(limited, set); ctx.Err() == nil && (err != nil || !status.Complete()) {
		warn("not all regions have the files of "+set+" yet", "the nodes try again; redflag patches sets shows the progress")
	}
	return ctx.Err()
}

// finish signs that the date is dealt with, and withdraws old sets.
func (r *run) finish(ctx context.Context) error {
	old, err := r.oldSets(ctx)
	if err != nil {
		return err
	}
	change := signing.Amendment{Policy: r.Name, Date: r.due.date}
	for _, set := range old {
		change.Withdraw = append(change.Withdraw, api.TargetPath(api.PatchesArtifact, set))
	}
	if _, err := r.Keys.Amend(ctx, r.role.Role, change); err != nil {
		return fmt.Errorf("sign that %s is dealt with: %w", r.due.date, err)
	}
	r.out.Withdrawn = old
	return nil
}

// oldSets returns the policy's sets that are older than WithdrawAfter, and that no machine can still be due.
func (r *run) oldSets(ctx context.Context) (old []string, err error) {
	if r.WithdrawAfter == 0 {
		return nil, nil
	}
	assigned, err := get[[]api.Assignment](ctx, r.Client, "/v1/desired")
	if err != nil {
		return nil, err
	}
	for _, t := range r.signed.Targets {
		set := t.Custom.Version
		date, own := r.dateOf(set)
		inUse := slices.ContainsFunc(assigned, func(a api.Assignment) bool { return a.Artifact == api.PatchesArtifact && a.Version == set }) ||
			slices.ContainsFunc(r.rollouts, func(o api.Rollout) bool { return o.Version == set && !o.IsOver() })
		if own && !inUse && time.Since(date) > r.WithdrawAfter {
			old = append(old, set)
		}
	}
	slices.Sort(old)
	return old, nil
}
