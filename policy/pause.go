package policy

import (
	"context"
	"errors"

	"redflag/api"
)

// A pause is the cluster's word. It can only make a run do less than its file says, so it needs no signature.

// errPaused ends a run whose policy is paused. It is no failure.
var errPaused = errors.New("the policy is paused")

// checkPause returns errPaused if the policy is paused now. A run that cannot find out must not go on either.
func (r *run) checkPause(ctx context.Context) error {
	known, err := r.readPolicy(ctx, r.Name)
	if err != nil || known.Pause == nil {
		return err
	}
	r.out.Pause = known.Pause
	if r.out.Result == RolledOut || r.out.Result == NotDue {
		return errPaused
	}
	r.out.Result = Paused
	if r.isDone() || r.isUsed(r.setOf(r.due.date)) {
		r.out.Result = NotDue
	}
	return errPaused
}

// readPolicy returns what the cluster knows of a policy with a valid name, which may be nothing but that name.
func (r *Runner) readPolicy(ctx context.Context, name string) (api.PolicyStatus, error) {
	known, err := get[api.PolicyStatus](ctx, r.Client, "/v1/policies/"+name)
	known.Name = name
	if api.CodeOf(err) == api.CodeNotFound {
		return known, nil
	}
	return known, err
}
