package policy

import (
	"context"
	"fmt"
	"slices"
	"time"

	"redflag/api"
	"redflag/policy/drafting"
)

// sourceTime is how long after a date's start runs fail rather than approve without a package source that has updates.
// It may be down for a moment, and the next date may be a month away.
const sourceTime = 2 * time.Hour

// checkSources returns an error if the draft of a date must not be approved because it leaves out a source with updates.
func (r *run) checkSources(draft *drafting.Draft) error {
	lacking := slices.Concat(draft.NoFile, draft.Unknown)
	othersGoOn := len(wanted(draft)) > 0 && time.Since(r.due.start) >= sourceTime // without others, the date would pass for quiet
	if len(draft.Set.Skipped) == 0 || len(lacking) == 0 || othersGoOn {
		return nil
	}
	source := draft.Set.Skipped[0]
	return api.Errorf(api.CodeUnavailable, "no repository that can be approved has %s; %s is left out: %s", lacking[0], source.URL, source.Reason).
		WithHint("repair the repository, or leave the package out with redflag patches exclude; runs after %s approve any other updates", r.due.start.Add(sourceTime).Format("15:04 MST"))
}

// noteSources keeps for the report which sources a draft from today's indexes leaves out.
func (r *run) noteSources(skipped []api.SkippedSource) {
	r.leftOut = &api.PolicyProblem{}
	if len(skipped) == 0 {
		return
	}
	message := fmt.Sprintf("the source %s is left out: %s", skipped[0].URL, skipped[0].Reason)
	if len(skipped) > 1 {
		message = fmt.Sprintf("%d sources are left out, such as %s: %s", len(skipped), skipped[0].URL, skipped[0].Reason)
	}
	*r.leftOut = newProblem(message, "repair the source, or remove it from the machines; its updates then come on the next date. To check: redflag patches run --dry-run")
}

// missingFile names a file of a set that the nodes cannot get, once machines have kept updates back. Otherwise it returns
// the zero value.
func (r *run) missingFile(ctx context.Context, set string) api.PolicyProblem {
	if !slices.ContainsFunc(r.rollouts, func(o api.Rollout) bool { return o.Version == set && o.Counts[api.StateKeptBack] > 0 }) {
		return api.PolicyProblem{}
	}
	sets, err := get[[]api.PatchSetStatus](ctx, r.Client, "/v1/patchsets")
	r.warnOf(err)
	for _, s := range sets {
		i := slices.IndexFunc(s.Regions, func(region api.PatchRegionStatus) bool { return region.Problem != "" })
		if s.Version == set && i >= 0 {
			return newProblem("machines keep back updates of "+set+", and one of its files is missing: "+s.Regions[i].Problem,
				"redflag rollout show "+set+" names the updates; they come on the next date, if the repository is repaired by then")
		}
	}
	return api.PolicyProblem{}
}

// recheckSources finds out which sources the policy would leave out now, unless the run knows that already.
func (r *run) recheckSources(ctx context.Context) {
	if r.leftOut != nil {
		return
	}
	draft, err := r.approvalFrom(nil).Draft(ctx)
	if err != nil {
		r.warnOf(err)
		return
	}
	r.noteSources(draft.Set.Skipped)
}
