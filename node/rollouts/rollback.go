package rollouts

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/telemetry"
	"redflag/node/presence"
	"redflag/node/view"
	"redflag/node/web"
)

// maxNamed limits how many of the agents that still have the version are named in a rollback.
const maxNamed = 100

// maxWarnings limits how many other rollouts a rollback warns about.
const maxWarnings = 10

// RollBack creates a rollout that restores the previous version on all agents that have this rollout's version,
// whichever command installed it. It first aborts this rollout if it has not finished.
// An agent that turns up with the version later is rolled back by a follow-up.
func (ro *Rollouts) RollBack(r *http.Request, req api.RollbackRequest) (any, error) {
	if err := req.Plan.Validate(); err != nil {
		return nil, err
	}
	of, err := ro.steered(r.Context(), r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	if !state.CanRollBack(of.Kind) {
		return nil, api.Errorf(api.CodeConflict, "rollout %s has the kind %s: only the kinds %s and %s can be rolled back", of.ID, of.Kind, api.KindInstall, api.KindUpdateAgent).
			WithHint("to install a version again: redflag rollout create ARTIFACT --version VERSION")
	}
	if of, err = ro.replica.Rollout(ro.replica.State().RolloutToUndo(of.ID)); err != nil {
		return nil, err
	}
	if of.NoRollback {
		return nil, api.Errorf(api.CodeConflict, "patch set %s is a release upgrade, which has no rollback", of.Version).
			WithHint("keep it from further machines with redflag rollout abort %s; repair the others, or restore their snapshots", of.ID)
	}
	if err := ro.checkPlan(r.Context(), state.NewRollback(req, of, nil)); err != nil { // a refusal must not abort the rollout
		return nil, err
	}
	steers := ro.replica.State().StillAssigns(of.ID) // then the rollback at least keeps the version from further machines
	if !of.State.Ended() {
		if _, err := ro.replica.Propose(r.Context(), state.TypeCancelRollout, state.CancelRollout{ID: of.ID}); err != nil {
			return nil, err
		}
	}
	observed, err := ro.presence.Holders(r.Context(), presence.Version{Artifact: of.Artifact, Version: of.Version})
	if err != nil {
		return nil, err
	}
	members, _, busy, err := ro.replica.State().HoldersOf(of.ID, observed...)
	if err != nil {
		return nil, err
	}
	members, agents, err := ro.ownOf(r.Context(), members)
	if err != nil {
		return nil, err
	}
	if agents == 0 && !busy && !steers {
		return nil, api.Errorf(api.CodeConflict, "no agent has %s %s of rollout %s: there is nothing to roll back", of.Artifact, of.Version, of.ID)
	}
	holders, err := state.DecodeAgents(members)
	if err != nil {
		return nil, err
	}
	entry := state.NewRollback(req, of, members)
	warnings := append(ro.foresee(entry, holders, time.Now()), withoutFailureLimit(entry)...)
	warnings = append(warnings, ro.rollbackWaits(r.Context(), &entry, holders)...)
	if n := ro.replica.State().CountUnableToRollBack(of.ID, holders); n > 0 {
		warnings = append(warnings, fmt.Sprintf("%d of the machines with the set %s keep its packages: they have installed another set since, and only the last one can be rolled back", n, of.Version))
	}
	created, err := ro.addRollout(r.Context(), entry)
	if err != nil {
		return nil, err
	}
	ro.addRemaining(r.Context(), &created)
	web.Warn(r.Context(), append(warnings, ro.stillInstalling(r.Context(), of, "abort")...)...)
	return created, nil
}

// stillInstalling warns about other rollouts that bring machines the version of one that was stopped: such as one that
// waits for the night, or a finished one for new machines. They are not stopped with it: they may be for other agents,
// or belong to another operator.
func (ro *Rollouts) stillInstalling(ctx context.Context, of api.Rollout, verb string) (warnings []string) {
	st, v := ro.replica.State(), view.Of(ctx, ro.replica)
	for _, r := range st.Rollouts() {
		goesOn := r.State == api.RolloutRunning || (verb == "abort" && !r.State.Ended())
		assigns := r.State == api.RolloutDone && st.StillAssigns(r.ID)
		same := state.CanRollBack(r.Kind) && of.Kind == r.Kind && r.Artifact == of.Artifact && r.Version == of.Version
		if same && r.ID != of.ID && r.FollowUpOf == "" && (goesOn || assigns) && len(warnings) < maxWarnings && v.Narrow(&r) {
			warnings = append(warnings, fmt.Sprintf("another rollout still installs %s %s; to stop it: redflag rollout %s %s", r.Artifact, r.Version, verb, r.ID))
		}
	}
	return warnings
}

// addRemaining adds to r the agents that still have the version that a rollback undoes, according to
// their last polls.
func (ro *Rollouts) addRemaining(ctx context.Context, r *api.Rollout) {
	if r.Undoes == "" {
		return
	}
	observed, err := ro.presence.Holders(ctx, presence.Version{Artifact: r.Artifact, Version: r.Undoes})
	if err == nil {
		r.Remaining = &api.Remaining{}
		r.Remaining.IDs, r.Remaining.Agents, err = ro.replica.State().ObservedHolders(view.Of(ctx, ro.replica).Agents(), maxNamed, observed...)
		slices.Sort(r.Remaining.IDs)
	}
	if err != nil {
		r.Remaining = nil
		telemetry.For(ctx, ro.log).Warn("agents with a version not counted", telemetry.KeyError, err)
	}
}
