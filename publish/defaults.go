package publish

import (
	"cmp"
	"context"
	"time"

	"redflag/api"
	"redflag/internal/wire/protocol"
	"redflag/trust"
)

// ContactTime returns the default of how.ContactWithin. The wait is a step, so a shorter step timeout limits it.
func ContactTime(how *api.Install) api.Duration {
	const usual = api.Duration(10 * time.Minute)
	return min(usual, cmp.Or(how.StepTimeout, usual))
}

// withDefaults returns the install to sign for how. It restarts the services that its checks name, without which a check
// would test the old process, and it has the contact check. A version that is already signed keeps its meaning.
func (p *Publisher) withDefaults(ctx context.Context, name, version string, how *api.Install) (*api.Install, error) {
	published, err := p.publishedVersions(ctx, name)
	if err != nil {
		return nil, err
	}
	if repeatsInstall(published, version, how) {
		return how, nil
	}
	if earlier := asReversible(how); earlier != nil && repeatsInstall(published, version, earlier) {
		p.warn(name+" "+version+" is already signed, and can still be rolled back", "to mark a point of no return, publish a new version")
		return earlier, nil
	}
	out := withContact(how)
	if out.Kind() != api.InstallPatches { // a set does not contain the earlier ones
		out.NoReturnBefore = lastPointOfNoReturn(published, version)
	}
	return out.WithRestartOfChecked(), p.checkIrreversible(ctx, how)
}

// lastPointOfNoReturn returns the newest irreversible version before one, or "". Later versions remember a withdrawn one.
// A version that is already signed keeps its answer.
func lastPointOfNoReturn(published []trust.Target, version string) (last string) {
	isBefore := func(a, b string) bool {
		order, err := trust.CompareVersions(a, b)
		return err == nil && order < 0
	}
	for _, t := range published {
		how := cmp.Or(t.Custom.Install, &api.Install{})
		point := how.NoReturnBefore
		switch {
		case t.Custom.Version == version:
			return point
		case how.Irreversible:
			point = t.Custom.Version
		}
		if isBefore(point, version) && (last == "" || isBefore(last, point)) {
			last = point
		}
	}
	return last
}

// withContact adds the contact check to a version that can be undone. For a patch set, zero is the approver's choice.
func withContact(how *api.Install) *api.Install {
	out := *cmp.Or(how, &api.Install{Type: api.InstallFile})
	if !out.Irreversible && out.Kind() != api.InstallPatches {
		out.ContactWithin = cmp.Or(out.ContactWithin, ContactTime(&out))
	}
	return &out
}

// checkIrreversible refuses a point of no return while any node would ignore it, and so send it to agents that undo it.
func (p *Publisher) checkIrreversible(ctx context.Context, how *api.Install) error {
	if how == nil || !how.Irreversible {
		return nil
	}
	level, err := p.level(ctx)
	if err != nil || level > protocol.Floor {
		return err
	}
	return api.Errorf(api.CodeConflict, "nothing was signed: --no-rollback needs all nodes at this version of RedFlag").
		WithHint("upgrade them first; redflag nodes lists their versions")
}

// level returns the level of the cluster's log.
func (p *Publisher) level(ctx context.Context) (int, error) {
	if p.scoped {
		status, err := p.roleStatus(ctx)
		return status.Level, err
	}
	status, err := trustStatus(ctx, p.Client)
	return status.Level, err
}
