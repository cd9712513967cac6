package policy

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/distro/excluded"
	"redflag/policy/blocked"
	"redflag/policy/drafting"
)

// remainderTime is the age up to which a blocked set gets a remainder. The dates since then have brought its updates.
const remainderTime = 90 * day

// sendRemainder warns of the policy's blocks, and rolls out what its blocked sets have besides the blocked versions.
func (r *run) sendRemainder(ctx context.Context) error {
	blocks, err := blocked.List(ctx, r.Client, r.terms()...)
	if err != nil {
		return err
	}
	for _, b := range blocks {
		if b.Policy == r.Name && b.Missing {
			r.warn("blocked: "+blocked.Versions(b, mostNamed)+", because "+blocked.Why(b), b.Advice)
		}
	}
	if r.out.Result == RolledOut { // that set has it all
		return nil
	}
	exclusions, err := excluded.List(ctx, r.Client, r.Approval.Machines)
	if err != nil {
		return err
	}
	for _, name := range r.blockedSets(blocks) {
		base, err := r.readSet(ctx, name)
		if err != nil {
			return err
		}
		free, stops := r.unblocked(base, blocks, exclusions)
		req := r.rollout(r.extraSetOf(name, "rest", fmt.Sprint(free, stops)))
		stopped := slices.ContainsFunc(blocks, func(b api.PatchBlock) bool { return b.Set == req.Version }) // its rollout may be forgotten
		if len(free) == 0 || stopped || r.isUsed(req.Version) {
			continue
		}
		forgotten, err := r.isForgotten(ctx, req.Version)
		if err != nil {
			return err
		}
		if forgotten {
			continue
		}
		sent, err := r.send(ctx, req, func() (bool, error) {
			return r.approveRemainder(ctx, req.Version, &drafting.Base{Name: name, Set: base}, free)
		})
		if sent {
			r.out.Remainder = req.Version
		}
		if sent || err != nil {
			return err
		}
	}
	return nil
}

// isForgotten reports whether a set has no rollout because the cluster has deleted that from its history. A run that
// is killed leaves a set without one too, but only until the next run.
func (r *run) isForgotten(ctx context.Context, set string) (bool, error) {
	if !r.isSigned(set) {
		return false, nil
	}
	sets, err := get[[]api.PatchSetStatus](ctx, r.Client, "/v1/patchsets")
	return slices.ContainsFunc(sets, func(s api.PatchSetStatus) bool { return s.Version == set && time.Since(s.Approved) > day }), err
}

// blockedSets returns the sets of the dates on which one of the policy's rollouts has caused a block, or waits for one.
// The newest comes first.
func (r *run) blockedSets(blocks []api.PatchBlock) (sets []string) {
	var rollouts []string
	for _, b := range blocks {
		rollouts = append(append(rollouts, b.Set), b.Waiting...)
	}
	for _, rollout := range rollouts {
		date, own := r.dateOf(rollout)
		set := r.setOf(date.Format(time.DateOnly))
		withdrawn := slices.ContainsFunc(blocks, func(b api.PatchBlock) bool { return b.Set == set && b.Cause == api.BlockWithdrawn })
		withdrawn = withdrawn || slices.Contains(r.out.Withdrawn, set)
		recent := own && time.Since(date) < remainderTime
		if recent && r.isSigned(set) && !withdrawn {
			sets = append(sets, set)
		}
	}
	slices.Sort(sets)
	slices.Reverse(sets)
	return slices.Compact(sets)
}

// unblocked returns the versions of a set that the policy may still approve, and the blocks that it passes for them.
func (r *run) unblocked(set *api.PatchSet, blocks []api.PatchBlock, exclusions []api.Exclusion) (free []api.PackageVersion, passed []string) {
	approval := r.approvalFrom(&drafting.Base{Set: set})
	approval.Exclusions = exclusions
	barred := map[api.PackageVersion]bool{}
	for _, b := range blocks {
		versions := approval.Barred(b)
		if len(versions) < len(b.Versions) {
			passed = append(passed, b.ID)
		}
		for _, v := range versions {
			barred[v] = true
		}
	}
	for _, p := range set.Packages {
		if !barred[p.PackageVersion()] && !approval.Omits(p.PackageVersion()) {
			free = append(free, p.PackageVersion())
		}
	}
	return free, passed
}

// approveRemainder signs a remainder, unless it is needless.
func (r *run) approveRemainder(ctx context.Context, set string, base *drafting.Base, free []api.PackageVersion) (approved bool, err error) {
	missing, err := api.List[api.Patch](ctx, r.Client, "/v1/patches", url.Values{"select": r.terms()}, 0)
	isFree := func(p api.Patch) bool {
		return slices.ContainsFunc(free, func(v api.PackageVersion) bool { return v.Name == p.Package })
	}
	if err != nil || !slices.ContainsFunc(missing, isFree) { // so that an hourly run need not read package lists
		return false, err
	}
	approval := r.approvalFrom(base)
	draft, err := r.extraDraft(ctx, approval)
	if err != nil || isComing(draft) {
		return false, err
	}
	return true, r.sign(ctx, approval, draft, set)
}
