package policy

import (
	"context"
	"encoding/json"
	"net/url"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/internal/wire/waits"
	"redflag/policy/blocked"
	"redflag/policy/drafting"
)

// hasWork reports whether a rollout may still change machines. One that is done may, if some of them are offline.
func hasWork(o *api.Rollout) bool {
	return o.State == api.RolloutRunning || o.GoesOn() && o.Unfinished() > 0
}

// isComing reports whether running sets bring all that a draft would install.
func isComing(d *drafting.Draft) bool {
	return !slices.ContainsFunc(wanted(d), func(i int) bool { return len(d.Pending[i].BroughtBy) == 0 })
}

// repeated returns a rollout that makes a draft needless, or "". A policy repeats running sets only to be a day faster.
func (r *run) repeated(ctx context.Context, d *drafting.Draft) (rollout string, err error) {
	if !isComing(d) {
		return r.keptBackIn(ctx, d)
	}
	upcoming, err := get[api.Upcoming](ctx, r.Client, "/v1/upcoming?"+url.Values{"select": r.terms(), "within": {waits.Horizon.String()}}.Encode())
	if err != nil {
		return "", err
	}
	rollout = d.Pending[wanted(d)[0]].BroughtBy[0]
	theirs := arrival(d, &upcoming)
	if time.Until(theirs.At) < day {
		return rollout, nil
	}
	ours, err := r.forecast(ctx, theirs.Version)
	if err != nil || !ours.IsZero() && theirs.At.Sub(ours) >= day {
		return "", err
	}
	return rollout, nil
}

// keptBackIn returns a running rollout of the policy that has all of a draft, and of which machines have kept something
// back, or "". These machines get their next try when it has ended, or one pinned package would repeat it on each date.
func (r *run) keptBackIn(ctx context.Context, d *drafting.Draft) (rollout string, err error) {
	for _, o := range r.rollouts {
		onlyKeptBack := o.Counts[api.StateKeptBack] > 0 && o.Failures() == 0
		if !hasWork(&o) || !onlyKeptBack || o.Selector.String() != r.Approval.Machines.String() {
			continue
		}
		set, err := r.readSet(ctx, o.Version)
		if err != nil || !hasAll(set, d) {
			continue
		}
		blocks, err := blocked.List(ctx, r.Client, r.terms()...)
		if err != nil {
			return "", err
		}
		if !slices.ContainsFunc(blocks, func(b api.PatchBlock) bool { return slices.Contains(b.Waiting, o.ID) }) {
			return o.ID, nil
		}
	}
	return "", nil
}

// hasAll reports whether a set has all that a draft would install.
func hasAll(set *api.PatchSet, d *drafting.Draft) bool {
	has := map[api.PackageVersion]bool{}
	for _, p := range set.Packages {
		has[p.PackageVersion()] = true
	}
	return !slices.ContainsFunc(wanted(d), func(i int) bool { return !has[d.Set.Packages[i].PackageVersion()] })
}

// arrival returns the change with which running sets bring the last update of a draft to the last machine.
func arrival(d *drafting.Draft, upcoming *api.Upcoming) (last api.UpcomingChange) {
	changes := slices.Clone(upcoming.Changes) // the earliest first
	for _, c := range upcoming.Stopped {
		if c.Wait != nil && c.Wait.Code == waits.Never {
			c.At = upcoming.Until
			changes = append(changes, c)
		}
	}
	var groups [][]string
	for _, i := range wanted(d) {
		groups = append(groups, d.Pending[i].BroughtBy)
	}
	slices.SortFunc(groups, slices.Compare)
	for _, rollouts := range slices.CompactFunc(groups, slices.Equal) {
		served := map[string]bool{}
		for _, c := range changes {
			if !slices.ContainsFunc(rollouts, func(id string) bool { return isBatchOf(c.Rollout, id) }) {
				continue
			}
			for _, agent := range c.Agents {
				if !served[agent] && c.At.After(last.At) {
					last = c
				}
				served[agent] = true
			}
		}
	}
	return last
}

// isBatchOf reports whether a rollout is another one, or one of its follow-ups.
func isBatchOf(rollout, of string) bool { return strings.HasPrefix(rollout+".", of+".") }

// forecast returns when the policy's plan would have brought a set to the last machine; zero for never.
func (r *run) forecast(ctx context.Context, set string) (time.Time, error) {
	plan, err := json.Marshal(r.Plan)
	if err != nil {
		return time.Time{}, err
	}
	query := url.Values{"select": r.terms(), "kind": {string(api.KindInstall)}, "artifact": {api.PatchesArtifact}, "version": {set}, "plan": {string(plan)}}
	estimate, err := get[api.Price](ctx, r.Client, "/v1/price?"+query.Encode())
	return estimate.End, err
}
