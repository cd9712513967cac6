package policy

import (
	"context"
	"fmt"
	"net/url"
	"strings"

	"redflag/api"
	"redflag/policy/drafting"
	"redflag/publish"
)

// approve signs the set of the last date, if the machines lack anything. Otherwise it sets the result.
func (r *run) approve(ctx context.Context, set string) (approved bool, err error) {
	approval := r.approvalFrom(nil)
	draft, err := r.freshDraft(ctx, approval, set)
	if err != nil {
		return false, err
	}
	if draft != nil {
		if err := r.checkSources(draft); err != nil {
			return false, err
		}
		r.noteSources(draft.Set.Skipped)
		r.noteAheadOfNodes(draft)
		if len(wanted(draft)) == 0 { // its warnings say what is left out
			r.Show(draft, nil)
		}
	}
	if draft == nil || len(wanted(draft)) == 0 {
		r.out.Result = Quiet
		if draft != nil && len(draft.Blocked) > 0 {
			r.out.Result = Blocked
		}
		return false, nil
	}
	running, err := r.repeated(ctx, draft)
	if err != nil {
		return false, err
	}
	if running != "" {
		r.out.Result, r.out.Set = Unchanged, running
		return false, nil
	}
	return true, r.sign(ctx, approval, draft, set)
}

// noteAheadOfNodes adds to the report which updates of RedFlag's own package a draft leaves out. It prints nothing,
// because Show names them in the log.
func (r *run) noteAheadOfNodes(draft *drafting.Draft) {
	if len(draft.AheadOfNodes) > 0 {
		r.note("update left out, because it may be newer than a node: "+strings.Join(draft.AheadOfNodes, ", "),
			"upgrade all nodes, so that a later set can have it; redflag nodes lists their versions")
	}
}

// freshDraft is draft after a scan. The runs of a date share one, but the sources may have replaced a version since, and the update
// would then be left out until the next date. So a later run scans again before it settles on a draft, once for each draft.
func (r *run) freshDraft(ctx context.Context, approval *drafting.Approval, set string) (*drafting.Draft, error) {
	if !r.Scan {
		return r.draft(ctx, approval)
	}
	fresh, err := r.scan(ctx, "scan-"+set, r.Approval.Machines)
	if err != nil {
		return nil, err
	}
	draft, err := r.draft(ctx, approval)
	if err != nil || fresh || draft == nil {
		return draft, err
	}
	var versions []api.PackageVersion
	for _, i := range wanted(draft) {
		versions = append(versions, draft.Set.Packages[i].PackageVersion())
	}
	if len(versions)+len(draft.Superseded) == 0 {
		return draft, nil
	}
	if _, err := r.scan(ctx, "scan-"+r.extraSetOf(set, "again", fmt.Sprint(versions, draft.Superseded)), r.Approval.Machines); err != nil {
		return nil, err
	}
	return r.draft(ctx, approval)
}

// sign has machines rehearse a draft, and publishes it. A preview only shows it.
func (r *run) sign(ctx context.Context, approval *drafting.Approval, draft *drafting.Draft, set string) (err error) {
	if r.dry {
		r.Show(draft, nil)
		return nil
	}
	var dryRun *drafting.DryRun
	if approval.Within > 0 {
		dryRun, err = approval.DryRun(ctx, draft)
		if err != nil {
			return err
		}
	}
	if err := r.checkPause(ctx); err != nil { // the scan and the rehearsal take minutes
		return err
	}
	r.Show(draft, dryRun)
	return r.publish(ctx, r.role.Role, r.warn, approval, draft, set, r.installFrom(approval.Base))
}

// installFrom returns the rules for a new set. An extra set has packages of its base, so it inherits a point of no return.
func (r *run) installFrom(base *drafting.Base) *api.Install {
	if base == nil {
		return r.Install
	}
	if signed := r.signed.Targets[api.TargetPath(api.PatchesArtifact, base.Name)].Custom.Install; signed != nil && signed.Irreversible {
		return signed
	}
	return r.Install
}

// publish signs a draft as a role.
func (r *Runner) publish(ctx context.Context, role string, warn func(message, next string), approval *drafting.Approval, draft *drafting.Draft, set string, how *api.Install) error {
	p := &publish.Publisher{Client: r.Client, Keys: r.Keys.Repo, Dir: r.Keys.Dir, Role: role, Level: r.Level, Warn: warn}
	p.ApprovedFor = &approval.Machines
	if err := approval.Resupply(ctx); err != nil {
		return err
	}
	_, err := p.PatchSet(ctx, &draft.Set, set, how)
	return err
}

// draft returns what the policy would approve. It is nil if the scans show that nothing is missing, so that an hourly
// run need not fetch the package sources.
func (r *run) draft(ctx context.Context, approval *drafting.Approval) (*drafting.Draft, error) {
	list, err := get[api.PatchList](ctx, r.Client, "/v1/patches?"+url.Values{"select": r.terms(), "limit": {"1"}}.Encode())
	if err != nil {
		return nil, err
	}
	if list.Scanned == 0 {
		return nil, api.Errorf(api.CodeConflict, "none of the %d machines of %s has a successful scan", list.Agents, r.Approval.Machines).WithHint("redflag patches --by machine says why")
	}
	if unknown := list.Agents - list.Scanned + list.Blind; unknown > 0 {
		r.warn(fmt.Sprintf("%d machines may be missing updates that no scan shows", unknown), "redflag patches --by machine says why")
	}
	if len(list.Items) == 0 {
		return nil, nil //nolint:nilnil // documented
	}
	return approval.Draft(ctx)
}

// wanted returns the positions of the updates in a draft that a machine would install.
func wanted(d *drafting.Draft) (positions []int) {
	partial := len(d.Blocked)+len(d.Excluded) > 0 || d.Set.Base != "" // it may have a new package without the update that needs it
	for i, pending := range d.Pending {
		companion := pending.For != "" || partial && len(pending.Installed) == 0
		if !companion && pending.Agents > pending.OnHold+pending.Excluded {
			positions = append(positions, i)
		}
	}
	return positions
}
