package policy

import (
	"context"

	"redflag/api"
	"redflag/trust"
)

// InForce reports whether the cluster knows a policy: from a run that could read its file, by a rollout of one of its
// sets, or by its role's note of a date. The last two outlast the removal of a report. The report about an invalid file
// does not count, or the run after a refusal would pass.
func InForce(ctx context.Context, client *api.Client, name string) (bool, error) {
	r := &run{Runner: &Runner{Client: client, Warn: func(string, string) {}}, Policy: &Policy{Name: name}}
	known, err := r.readPolicy(ctx, name)
	if err != nil || !known.Selector.IsEmpty() {
		return err == nil, err
	}
	if err := r.readRollouts(ctx); err != nil || len(r.rollouts) > 0 {
		return err == nil, err
	}
	status, err := trustStatus(ctx, client)
	if err != nil {
		return false, err
	}
	targets, err := currentFile(ctx, client, status, trust.RoleTargets)
	if err != nil || targets == nil {
		return false, err
	}
	err = r.readRole(ctx, status, targets)
	if api.CodeOf(err) == api.CodeDenied { // no role may sign for it
		return false, nil
	}
	return r.signed.Policies[name] != "", err
}
