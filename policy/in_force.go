package policy

import "context"

// InForce reports whether the cluster knows a valid policy: from a run that could read its file, or by a rollout of one
// of its sets. The report about an invalid file does not count, or the run after a refusal would pass.
func (r *Runner) InForce(ctx context.Context, p *Policy) (bool, error) {
	known, err := r.readPolicy(ctx, p.Name)
	if err != nil || !known.Selector.IsEmpty() {
		return err == nil, err
	}
	one := r.newRun(p)
	err = one.readRollouts(ctx)
	return len(one.rollouts) > 0, err
}
