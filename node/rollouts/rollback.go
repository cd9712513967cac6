package rollouts

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/telemetry"
	"redflag/internal/base/text"
	"redflag/internal/wire/ownversion"
	"redflag/node/access"
	"redflag/node/presence"
	"redflag/node/view"
	"redflag/node/web"
)

// maxNamed limits how many of the agents that still have the version are named in a rollback.
const maxNamed = 100

// maxWarnings limits how many other rollouts a rollback warns about.
const maxWarnings = 10

// pollsPerQuery limits how many last polls another node sends in one answer.
const pollsPerQuery = 1000

// nameTheRollout is the hint for a refused rollback that names no rollout.
const nameTheRollout = "name the rollout of the bad version: redflag rollout rollback ID --to MACHINES"

// RollBack creates a rollout that restores the previous version on the agents that have this rollout's version,
// whichever command installed it. Unless the request selects agents, it first aborts this rollout if it has not finished.
// An agent that turns up with the version later is rolled back by a follow-up.
func (ro *Rollouts) RollBack(r *http.Request, req api.RollbackRequest) (any, error) {
	ctx := r.Context()
	of, err := ro.undoable(ctx, r.PathValue("id"), req)
	if err != nil {
		return nil, err
	}
	entry, err := state.NewRollback(req, of, access.OperatorOf(ctx).Scope)
	if err != nil {
		return nil, err
	}
	// All refusals come first, because they must not abort the rollout.
	if err := ro.checkPlan(ctx, entry); err != nil {
		return nil, err
	}
	found, err := ro.findVersion(ctx, entry, of)
	if err != nil {
		return nil, err
	}
	if _, repeated := ro.replica.State().Rollout(entry.ID); !repeated {
		if err := cmp.Or(ro.checkChanges(entry, of, found), ro.checkUninstall(req, of, found)); err != nil {
			return nil, err
		}
	}
	others := ro.replica.State().OthersOfVersion(of.ID, access.OperatorOf(ctx).Scope)
	if !entry.OnlySelected && !of.IsOver() {
		if _, err := ro.replica.Propose(ctx, state.TypeCancelRollout, state.CancelRollout{ID: of.ID}); err != nil {
			return nil, err
		}
		if found, err = ro.findVersion(ctx, entry, of); err != nil { // machines may have finished meanwhile
			return nil, err
		}
	}
	if entry.Members, err = state.EncodeAgents(found.Holders); err != nil {
		return nil, err
	}
	warnings := ro.foresee(ro.completed(ctx, entry, found.Holders), found.Holders, time.Now())
	warnings = append(warnings, ro.rollbackWaits(ctx, &entry, found.Holders)...)
	if !found.covered.IsEmpty() {
		warnings = append(warnings, ro.keepTheSet(of, found))
	}
	created, err := ro.addRollout(ctx, entry)
	if err != nil {
		return nil, err
	}
	ro.addRemaining(ctx, &created)
	if entry.OnlySelected {
		warnings = append(ro.replica.Unknown(ctx, entry.Selector), warnings...)
	}
	if entry.OnlySelected && ro.replica.State().StillAssigns(of.ID) {
		warnings = append(warnings, fmt.Sprintf("machines that you have not selected still get %s %s, also new ones; to undo it everywhere: redflag rollout rollback %s", of.Artifact, of.Version, of.ID))
	}
	web.Warn(ctx, slices.Concat(warnings, ro.abortedToo(ctx, of, others), ro.stillInstalling(ctx, of, "abort"))...)
	return created, nil
}

// undoable returns the rollout that a request undoes, or why it must not. Operators with a scope can undo a wider rollout
// only on machines that they select.
func (ro *Rollouts) undoable(ctx context.Context, id string, req api.RollbackRequest) (api.Rollout, error) {
	if err := req.Plan.Validate(); err != nil {
		return api.Rollout{}, err
	}
	if by := access.OperatorOf(ctx); (req.Plan.AtOnce || req.Plan.IgnoreWindows) && by.Role.Rank() < api.OperatorAdmin.Rank() {
		return api.Rollout{}, api.Errorf(api.CodeDenied, "a rollback that ignores %s needs the role %s", api.SettingWindows, api.OperatorAdmin).
			WithHint("ask an admin, or leave --now out: broken machines go back at once anyway")
	}
	of, err := view.Of(ctx, ro.replica).Rollout(id)
	switch {
	case err != nil:
	case req.Selector == nil:
		if !ro.replica.State().IsControllable(id, access.OperatorOf(ctx).Scope) {
			err = api.Errorf(api.CodeDenied, "%s belongs to a rollout that reaches agents outside of your scope", id).
				WithHint("roll back your own machines with --to all, or ask an operator without a scope")
		}
	default:
		err = req.Selector.Validate()
	}
	if err != nil {
		return of, err
	}
	if !state.CanRollBack(of.Kind) {
		return of, api.Errorf(api.CodeConflict, "rollout %s has the kind %s: only the kinds %s and %s can be rolled back", of.ID, of.Kind, api.KindInstall, api.KindUpdateAgent).
			WithHint("to install a version again: redflag rollout create ARTIFACT --version VERSION")
	}
	if of, err = ro.replica.Rollout(ro.replica.State().RolloutToUndo(of.ID)); err == nil && of.NoRollback {
		return of, ro.refuseRollback(of)
	}
	return of, err
}

// versionFound says where the version of a rollout is, among the machines of its rollback.
type versionFound struct {
	state.RollbackReach
	// covered has the machines that keep the packages of a patch set, because another set has followed it.
	covered *roaring.Bitmap
}

func (ro *Rollouts) findVersion(ctx context.Context, back state.CreateRollout, of api.Rollout) (found versionFound, err error) {
	st, scope := ro.replica.State(), access.OperatorOf(ctx).Scope
	observed, err := ro.presence.Holders(ctx, presence.Version{Artifact: of.Artifact, Version: of.Version})
	if err != nil {
		return found, err
	}
	if found.RollbackReach, err = st.ReachOf(back, scope, observed...); err != nil {
		return found, err
	}
	found.covered = roaring.And(st.AgentsChangedBySet(of.ID), st.Selected(back.Selector))
	found.covered.AndNot(found.Holders)
	if found.covered.IsEmpty() {
		return found, nil
	}
	found.covered.And(st.Selected(*cmp.Or(scope, &api.Selector{All: true})))
	repaired, err := ro.holdersOf(ctx, of.Artifact, ownversion.Before(of.Version))
	if err == nil {
		found.covered.AndNot(repaired)
	}
	return found, err
}

// holdersOf returns the agents that have a version according to their last polls.
func (ro *Rollouts) holdersOf(ctx context.Context, artifact, version string) (*roaring.Bitmap, error) {
	observed, err := ro.presence.Holders(ctx, presence.Version{Artifact: artifact, Version: version})
	if err != nil {
		return nil, err
	}
	return state.HoldersIn(observed)
}

// checkChanges refuses a rollback that can take the version off no machine. It accepts one that finds the version nowhere,
// such as after machines have undone it by themselves, if that ends the rollout: then no machine is left with the version.
func (ro *Rollouts) checkChanges(back state.CreateRollout, of api.Rollout, found versionFound) error {
	goesOn := ro.replica.State().StillAssigns(of.ID)
	stop := ""
	if goesOn {
		stop = "; to keep it from further machines: redflag rollout abort " + of.ID
	}
	switch {
	case found.Busy, found.Holders.GetCardinality() > found.Stuck.GetCardinality():
		return nil
	case !found.Stuck.IsEmpty():
		return api.Errorf(api.CodeConflict, "nothing was rolled back: there is no version before %s %s on %s", of.Artifact, of.Version, ro.machines(found.Stuck)).
			WithHint("publish a corrected version, and roll that out%s", stop)
	case !found.covered.IsEmpty():
		return api.Errorf(api.CodeConflict, "nothing was rolled back: %s", ro.keepTheSet(of, found)).
			WithHint("approve a set with a corrected version, or install the old version of the bad package by hand and exclude the new one with redflag patches exclude%s", stop)
	case back.OnlySelected:
		return api.Errorf(api.CodeConflict, "none of the machines of %q has %s %s: there is nothing to roll back", back.Selector.String(), of.Artifact, of.Version).
			WithHint("redflag agents shows the version of each machine%s", stop)
	case !goesOn:
		return api.Errorf(api.CodeConflict, "no agent has %s %s of rollout %s: there is nothing to roll back", of.Artifact, of.Version, of.ID).
			WithHint("redflag desired shows the rollouts of the versions that machines have")
	}
	return nil
}

func (ro *Rollouts) keepTheSet(of api.Rollout, found versionFound) string {
	return fmt.Sprintf("the packages of the set %s stay on %s, because another set has followed it, and only the last one can be rolled back", of.Version, ro.machines(found.covered))
}

// checkOneVersion refuses a rollback that names no rollout if its machines have different versions. It would take each
// machine back by one version, also those that never had the bad one. It also refuses that of an irreversible version,
// and one that would run an uninstaller, because only the rollback of a rollout asks for that.
func (ro *Rollouts) checkOneVersion(ctx context.Context, e state.CreateRollout) error {
	st := ro.replica.State()
	if _, repeated := st.Rollout(e.ID); repeated || e.Kind != api.KindRollback {
		return nil
	}
	byVersion := ro.versionsOn(ctx, e.Artifact, st.Selected(e.Selector))
	for _, version := range slices.Sorted(maps.Keys(byVersion)) {
		if st.IsIrreversible(e.Artifact, version) {
			return irreversibleError(e.Artifact, version)
		}
	}
	if ro.uninstalls(e.Artifact, "") {
		return uninstallError(e.Artifact, ro.machines(st.Selected(e.Selector))).WithHint(nameTheRollout)
	}
	if len(byVersion) < 2 {
		return nil
	}
	var found []string
	for _, version := range slices.Backward(slices.Sorted(maps.Keys(byVersion))) {
		found = append(found, version+" on "+ro.machines(byVersion[version]))
	}
	return api.Errorf(api.CodeConflict, "the selected machines have different versions of %s: %s", e.Artifact, strings.Join(found[:2], ", and ")).
		WithHint(nameTheRollout)
}

// versionsOn groups machines by the version of an artifact in their last polls. A machine that no node has seen is taken to
// have the version that is assigned to it.
func (ro *Rollouts) versionsOn(ctx context.Context, artifact string, machines *roaring.Bitmap) map[string]*roaring.Bitmap {
	st := ro.replica.State()
	var ids, seen []string
	for _, agent := range st.AgentsOf(machines) {
		ids = append(ids, agent.ID)
	}
	holders := map[string][]string{}
	for some := range slices.Chunk(ids, pollsPerQuery) {
		for id, poll := range ro.presence.Everywhere(ctx, presence.Query{Agents: some}) {
			seen = append(seen, id)
			if i := slices.IndexFunc(poll.Installed, func(in api.Installed) bool { return in.Name == artifact }); i >= 0 {
				holders[poll.Installed[i].Version] = append(holders[poll.Installed[i].Version], id)
			}
		}
	}
	byVersion := st.AssignedAmong(artifact, roaring.AndNot(machines, st.Ordinals(seen)))
	for version, ids := range holders {
		byVersion[version] = roaring.Or(cmp.Or(byVersion[version], roaring.New()), st.Ordinals(ids))
	}
	return byVersion
}

// abortedToo names the rollouts that were aborted together with another. before has the IDs of the other rollouts of its
// version from before the abort.
func (ro *Rollouts) abortedToo(ctx context.Context, of api.Rollout, before []string) []string {
	left, v := ro.replica.State().OthersOfVersion(of.ID, access.OperatorOf(ctx).Scope), view.Of(ctx, ro.replica)
	ended := slices.DeleteFunc(before, func(id string) bool { return slices.Contains(left, id) || v.Foreign(id) })
	if len(ended) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("other rollouts of %s %s were aborted too: %s", of.Artifact, of.Version, text.Some(ended, len(ended), maxWarnings))}
}

// stillInstalling warns about the other rollouts of a stopped one's version that the stop has spared, such as a finished
// one that brings the version to new machines.
func (ro *Rollouts) stillInstalling(ctx context.Context, of api.Rollout, verb string) (warnings []string) {
	st, v := ro.replica.State(), view.Of(ctx, ro.replica)
	for _, r := range st.Rollouts() {
		goesOn := r.GoesOn() || (verb == "abort" && !r.State.Ended())
		assigns := r.State == api.RolloutDone && st.StillAssigns(r.ID)
		same := state.CanRollBack(r.Kind) && of.Kind == r.Kind && r.Artifact == of.Artifact && r.Version == of.Version
		if same && r.ID != of.ID && r.FollowUpOf == "" && (goesOn || assigns) && len(warnings) < maxWarnings && v.Narrow(&r) {
			does := "still installs"
			if r.State == api.RolloutPaused || r.State == api.RolloutHalted {
				does = "is " + string(r.State) + ", and after a resume installs"
			}
			warnings = append(warnings, fmt.Sprintf("another rollout %s %s %s; to stop it: redflag rollout %s %s", does, r.Artifact, r.Version, verb, r.ID))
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
