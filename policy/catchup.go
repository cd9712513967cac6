package policy

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"redflag/api"
	"redflag/policy/drafting"
)

// catchUp brings the machines that have enrolled or returned to the policy's last patch day, with one set.
func (r *run) catchUp(ctx context.Context) error {
	last, err := r.patchDay(ctx)
	scans := r.Scan && !r.dry
	if err == nil && scans && len(last.Unscanned) > 0 {
		id := "scan-" + r.extraSetOf(last.Set, "late", fmt.Sprint(last.Unscanned))
		if _, err := r.scan(ctx, id, api.Selector{Agents: last.Unscanned}); err != nil {
			return err
		}
		last, err = r.patchDay(ctx)
	}
	if err != nil || len(last.Late) == 0 {
		return err
	}
	if late := r.selectable(last.Late); len(late) > 0 && r.isSigned(last.Set) {
		if err := r.sendCatchUp(ctx, last.Set, late); err != nil {
			return err
		}
	}
	if r.dry {
		return nil
	}
	return r.Client.Do(ctx, http.MethodPost, "/v1/patchsets/days/"+url.PathEscape(last.Rollout)+"/seen", api.SeenLateRequest{Agents: last.Late}, nil)
}

// patchDay returns the policy's last proved patch day, or the zero value.
func (r *run) patchDay(ctx context.Context) (api.PatchDay, error) {
	days, err := get[[]api.PatchDay](ctx, r.Client, "/v1/patchsets/days")
	for _, d := range days {
		if _, own := r.dateOf(d.Set); own {
			return d, err
		}
	}
	return api.PatchDay{}, err
}

// selectable sorts agents, and removes those that are missing in the policy's own list of agents, if it has one.
func (r *run) selectable(agents []string) []string {
	named := r.Approval.Machines.Agents
	return slices.DeleteFunc(slices.Sorted(slices.Values(agents)), func(id string) bool { return len(named) > 0 && !slices.Contains(named, id) })
}

func (r *run) sendCatchUp(ctx context.Context, base string, late []string) error {
	req := r.rollout(r.extraSetOf(base, "late", fmt.Sprint(base, late)))
	if r.isUsed(req.Version) {
		return nil
	}
	req.Selector.All = false
	req.Selector.Agents = late
	req.Plan.Waves = nil
	req.Plan.RegionOrder = nil
	req.Plan.Urgent = false
	req.Plan.Expiry = 0
	req.Plan.DropFailureLimit() // its failures count among the late machines of the base
	sent, err := r.send(ctx, req, func() (bool, error) { return r.approveCatchUp(ctx, req.Version, base, late) })
	if sent {
		r.out.CatchUp = req.Version
	}
	return err
}

func (r *run) approveCatchUp(ctx context.Context, set, base string, late []string) (approved bool, err error) {
	frozen, err := r.readSet(ctx, base)
	if err != nil {
		return false, err
	}
	approval := r.approvalFrom(&drafting.Base{Name: base, Set: frozen, Late: late})
	draft, err := r.extraDraft(ctx, approval)
	if err != nil || len(wanted(draft)) == 0 {
		return false, err
	}
	if isComing(draft) {
		several, err := r.lackSeveralSets(ctx, late)
		if err != nil || !several {
			return false, err
		}
	}
	return true, r.sign(ctx, approval, draft, set)
}

// lackSeveralSets reports whether one of the machines would install more than one of the policy's sets.
func (r *run) lackSeveralSets(ctx context.Context, agents []string) (bool, error) {
	for _, id := range agents {
		desired, err := get[[]api.Desired](ctx, r.Client, "/v1/agents/"+url.PathEscape(id)+"/desired")
		if err != nil {
			return false, err
		}
		lacking := slices.DeleteFunc(desired, func(d api.Desired) bool {
			_, own := r.dateOf(d.Version)
			return !own || d.Artifact != api.PatchesArtifact || !d.Differs()
		})
		if len(lacking) > 1 {
			return true, nil
		}
	}
	return false, nil
}
