package policy

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/url"

	"github.com/theupdateframework/go-tuf/v2/metadata"

	"redflag/api"
	"redflag/internal/wire/waits"
	"redflag/policy/drafting"
	"redflag/trust"
)

// Preview returns where a valid policy stands, and what it would approve now. It signs nothing, commands no machine, and
// sends no report. It fails only if it cannot make a draft, and warns of all else that would fail a run.
func (r *Runner) Preview(ctx context.Context, p *Policy) (Outcome, *drafting.Draft, error) {
	one := r.newRun(p)
	one.dry = true
	draft, err := one.preview(ctx)
	return one.out, draft, err
}

func (r *run) preview(ctx context.Context) (*drafting.Draft, error) {
	status, err := trustStatus(ctx, r.Client)
	if err != nil {
		return nil, err
	}
	r.warnOf(r.previewSigning(ctx, status))
	r.warnOf(r.checkRestore(ctx, status))
	if err := r.readRollouts(ctx); err != nil {
		return nil, err
	}
	r.out.Result = Due
	if r.isDone() || r.isUsed(r.setOf(r.due.date)) {
		r.out.Result = NotDue
	}
	if err := r.checkPause(ctx); err != nil && !errors.Is(err, errPaused) {
		return nil, err
	}
	if r.out.Pause == nil {
		r.warnOf(r.checkStops())
	}
	r.warnOf(r.checkHalts())
	r.warnOfFailure(r.checkPlan(ctx))
	draft, err := r.approvalFrom(nil).Draft(ctx)
	if err != nil {
		return nil, err
	}
	if r.out.Result == Due {
		r.warnOfFailure(r.previewDate(ctx, draft))
	}
	if r.out.Result != Stopped && r.out.Pause == nil {
		r.previewExtras(ctx, draft)
	}
	return draft, nil
}

// warnOfFailure warns of an error that would keep a run from rolling out updates, unless it is nil.
func (r *run) warnOfFailure(err error) {
	if err != nil {
		message, next := warning(err)
		r.warn("a run of "+r.Name+" would fail: "+message, next)
	}
}

// previewSigning reads the policy's role, and checks what a run needs to sign for it.
func (r *run) previewSigning(ctx context.Context, status api.TrustStatus) error {
	root, err := currentFile(ctx, r.Client, status, metadata.ROOT)
	if err != nil {
		return err
	}
	if root == nil {
		return api.Errorf(api.CodeConflict, "the cluster has no signing keys").WithHint("redflag keys init")
	}
	targets, err := currentFile(ctx, r.Client, status, trust.RoleTargets)
	if err != nil {
		return err
	}
	problems, _ := r.expiring(ctx, root, targets)
	for _, problem := range problems {
		r.warnOf(problem)
	}
	if err := r.readRole(ctx, status, targets); err != nil || r.Keys == nil {
		return err
	}
	_, err = r.ownKeys()
	return err
}

// checkPlan returns the error with which the cluster would refuse the policy's rollout, and passes on its warnings. It
// asks about a reboot, which follows the same rules and needs no published set.
func (r *run) checkPlan(ctx context.Context) error {
	plan := r.Plan
	plan.Expiry = cmp.Or(plan.Expiry, api.Duration(waits.Horizon)) // unlike a reboot, an install waits for as long as it has work
	encoded, err := json.Marshal(plan)
	if err != nil {
		return err
	}
	query := url.Values{"select": r.terms(), "kind": {string(api.KindReboot)}, "plan": {string(encoded)}}
	estimate, err := get[api.Price](ctx, r.Client, "/v1/price?"+query.Encode())
	for _, w := range estimate.Warnings {
		r.warn(w, "")
	}
	return err
}

// previewDate checks the draft for a date that is due, and names the running set that makes it needless, if any.
func (r *run) previewDate(ctx context.Context, draft *drafting.Draft) error {
	err := r.checkSources(draft)
	if err != nil || len(wanted(draft)) == 0 {
		return err
	}
	r.out.Set, err = r.repeated(ctx, draft)
	return err
}

// previewExtras shows the extra sets of the next run. draft is what that would approve if a date is due.
func (r *run) previewExtras(ctx context.Context, draft *drafting.Draft) {
	r.warnOf(r.catchUp(ctx))
	if r.out.Result == NotDue || isComing(draft) {
		r.warnOf(r.sendRemainder(ctx))
	}
}
