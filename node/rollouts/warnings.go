package rollouts

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/text"
	"redflag/internal/wire/protocol"
	"redflag/internal/wire/waits"
	"redflag/node/presence"
	"redflag/trust"
)

// namedMachines is the number of machines that a warning names.
const namedMachines = 3

// Preview adds to the price of a valid request the times of its waves and the warnings that Create would give, or returns
// its refusal. limited says whether the rollout downloads to a site with an allowance.
func (ro *Rollouts) Preview(ctx context.Context, req api.CreateRolloutRequest, limited bool, estimate *api.Price) error {
	e, err := state.NewRollout(req, nil)
	if err != nil {
		return err
	}
	if err := ro.checkPlan(ctx, e); err != nil {
		return err
	}
	members, ofSet := ro.membersOf(ctx, &e)
	estimate.Warnings = append(estimate.Warnings, ofSet...)
	if e.Renews = state.MayRenew(e); limited {
		awaitDataCap(e.Plan)
	}
	e = ro.completed(ctx, e, members)
	waves, err := ro.replica.State().PlannedWaves(e.Plan, members, e.Preferred...)
	if err != nil || members.IsEmpty() {
		return err
	}
	estimate.Plan = e.Plan
	now := time.Now()
	estimate.Warnings = append(estimate.Warnings, ro.foresee(e, members, now)...)
	estimate.Warnings = append(estimate.Warnings, ro.rollbackWaits(ctx, &e, members)...)
	estimate.Warnings = append(estimate.Warnings, ro.irreversibleWaits(ctx, &e, members)...)
	calendars := calendarsOfNew(ro.replica.State(), &e, members, ro.survey(ctx).sighting)
	estimate.Waves, estimate.End = forecastOfPlan(e.Plan, waves, calendars, now)
	return nil
}

// foresee returns warnings about all that cannot work in a new rollout. They are no refusals, because the operator
// may be about to change a setting or a label, and scripts must go on.
func (ro *Rollouts) foresee(e state.CreateRollout, members *roaring.Bitmap, now time.Time) []string {
	st := ro.replica.State()
	waves, err := st.PlannedWaves(e.Plan, members, e.Preferred...)
	if err != nil || members.IsEmpty() { // the state machine says why
		return nil
	}
	deadline := now.Add(e.Plan.RolloutExpiry())
	if e.Renews {
		deadline = now.Add(time.Duration(api.DefaultExpiry))
	}
	s := newSchedule(e.Plan, waves, calendarsOfNew(st, &e, members, unseen).all, now, deadline)
	warnings := []string{
		ro.neverOpen(s), ro.tooLate(&e, s, len(waves), now), ro.lowersAssignment(&e, members), ro.tooOld(e.Kind, members),
	}
	warnings = append(warnings, ro.emptyWaves(e.Plan, members)...)
	warnings = append(warnings, waits.Warnings(slices.Concat(e.Plan.Windows, e.Plan.FetchWindows), api.Settings{}, now)...)
	for _, key := range slices.Sorted(maps.Keys(e.Plan.PerLabel)) {
		warnings = append(warnings, ro.withoutLabel(key, members))
	}
	return slices.DeleteFunc(warnings, func(w string) bool { return w == "" })
}

// tooOld warns of the members on which a kind of command waits for the update of their agents.
func (ro *Rollouts) tooOld(kind api.Kind, members *roaring.Bitmap) string {
	outdated := roaring.And(presence.Outdated(ro.replica.State()), members)
	if outdated.IsEmpty() || protocol.Lowest(kind) < protocol.AllCommands {
		return ""
	}
	return "the agent is too old on " + ro.machines(outdated) + ", so the rollout waits there, and its later waves wait too; update it: redflag agents update"
}

// emptyWaves warns of each wave that the rollout leaves out, because earlier waves have reached its total.
func (ro *Rollouts) emptyWaves(plan *api.Plan, members *roaring.Bitmap) (warnings []string) {
	if plan.DefaultWaves {
		return nil
	}
	labelled, earlier, all := roaring.New(), 0, int(members.GetCardinality())
	for _, w := range plan.Waves {
		total := w.Size(all)
		if len(w.Labels) > 0 {
			labelled.Or(ro.replica.State().Selected(api.Selector{Labels: w.Labels}))
			total = int(labelled.AndCardinality(members))
		} else if total <= earlier && earlier+1 < all { // a single machine that is left is a wave of its own anyway
			warnings = append(warnings, fmt.Sprintf("--wave %s adds no machine and is left out: its number is a total, and earlier waves have %s; for one more, use --wave %d",
				w, text.Counted(earlier, "machine"), earlier+1))
		}
		earlier = max(earlier, total)
	}
	return warnings
}

func (ro *Rollouts) neverOpen(s *schedule) string {
	if s.never.IsEmpty() {
		return ""
	}
	effect := "never starts there"
	if s.blocked > 0 {
		effect += fmt.Sprintf(", and never gets past wave %d", s.blocked)
	}
	return fmt.Sprintf("the rollout's windows never meet the maintenance.windows of %s, so it %s; use another --window, or change the setting: %s",
		ro.machines(s.never), effect, ro.explainOne(s.never))
}

// rollbackWaits warns of the healthy machines that keep the bad version until their windows open. Whoever gives a rollback
// windows of its own expects it to wait.
func (ro *Rollouts) rollbackWaits(ctx context.Context, e *state.CreateRollout, members *roaring.Bitmap) []string {
	if e.Kind != api.KindRollback || len(e.Plan.Windows) > 0 {
		return nil
	}
	now := time.Now()
	closed, earlier, seen := roaring.New(), roaring.New(), ro.survey(ctx).sighting
	for _, c := range calendarsOfNew(ro.replica.State(), e, members, seen).all {
		if c.Closed(now).Code == waits.Window {
			closed.Or(c.agents)
		}
	}
	for _, ordinal := range closed.ToArray() {
		if !protocol.RollsBackAtOnce(seen(ordinal).Protocol) {
			earlier.Add(ordinal)
		}
	}
	var warnings []string
	if !earlier.IsEmpty() {
		open := fmt.Sprintf(`redflag settings set "%s=daily 00:00-24:00" --agent %s --for 1h`, api.SettingWindows, ro.names(earlier)[0])
		warnings = append(warnings, "the agent is too old to go back at once on "+ro.machines(earlier)+
			", so the rollback waits for the maintenance window there; to open a machine's window for an hour: "+open)
	}
	if closed.AndNot(earlier); closed.IsEmpty() {
		return warnings
	}
	warning := "the rollback waits for the maintenance window of " + ro.machines(closed)
	if e.RollbackOf != "" && !e.Plan.AtOnce {
		warning += "; to go back at once, repeat the command with --now"
	}
	return append(warnings, warning)
}

func (ro *Rollouts) tooLate(e *state.CreateRollout, s *schedule, waves int, now time.Time) string {
	if s.late.IsEmpty() {
		return ""
	}
	who := ro.machines(s.late)
	if s.drawn {
		who = fmt.Sprintf("up to %s (such as %s)", text.Counted(min(s.atMost, int(s.late.GetCardinality())), "machine"), strings.Join(ro.names(s.late), ", "))
	}
	if s.lateWave > 0 {
		who = fmt.Sprintf("wave %d of %d and %s", s.lateWave, waves, who)
	}
	held := strings.Replace(strings.Join(s.causes, " and "), " and ", ", ", max(0, len(s.causes)-2)) + " hold back " + who
	if e.Renews {
		return fmt.Sprintf("%s for more than %d days: the rollout waits, so expect its last change not before %s; if that is too late, change the plan or the settings: %s",
			held, time.Duration(api.DefaultExpiry)/day, stamp(s.last), ro.explainOne(s.late))
	}
	days := (s.last.Sub(now) + day) / day
	advice := fmt.Sprintf("use --expires %dd or more", days+1) // the change itself takes time too
	if days >= waits.Horizon/day {
		advice = "change the plan or the settings"
	}
	if state.MayRenew(state.CreateRollout{Kind: e.Kind}) {
		advice += ", or leave --expires out"
	}
	return fmt.Sprintf("%s until the rollout has expired on %s: its last change would come not before %s; %s",
		held, stamp(now.Add(e.Plan.RolloutExpiry())), stamp(s.last), advice)
}

// lowersAssignment warns that an install takes the place of higher versions. Patch sets have no order.
func (ro *Rollouts) lowersAssignment(e *state.CreateRollout, members *roaring.Bitmap) string {
	if (e.Kind != api.KindInstall && e.Kind != api.KindUpdateAgent) || e.Artifact == api.PatchesArtifact {
		return ""
	}
	var versions []string
	ahead := roaring.New()
	for version, agents := range ro.replica.State().AssignedAmong(e.Artifact, members) {
		if order, err := trust.CompareVersions(version, e.Version); err == nil && order > 0 {
			versions = append(versions, version)
			ahead.Or(agents)
		}
	}
	if len(versions) == 0 {
		return ""
	}
	slices.Sort(versions)
	goBack := ", or use redflag rollout rollback to go back"
	if slices.ContainsFunc(versions, func(v string) bool { return ro.replica.State().IsIrreversible(e.Artifact, v) }) {
		goBack = ""
	}
	return fmt.Sprintf("%s %s is below the version that is assigned to %s, which is %s: machines that have the higher one refuse it, "+
		"and new ones get %[2]s; leave them out of --to",
		e.Artifact, e.Version, ro.machines(ahead), text.Some(versions, len(versions), namedMachines)) + goBack
}

func (ro *Rollouts) withoutLabel(key string, members *roaring.Bitmap) string {
	lacking := roaring.New()
	for ordinal, agent := range ro.replica.State().AgentsOf(members) {
		if _, ok := agent.Labels[key]; !ok {
			lacking.Add(ordinal)
		}
	}
	if lacking.IsEmpty() {
		return ""
	}
	return fmt.Sprintf("--per-label %s does not limit %s without that label; to add it: redflag agents label %s %[1]s=VALUE",
		key, ro.machines(lacking), ro.names(lacking)[0])
}

// machines renders a set of machines: "5 machines (a, b, c and 2 more)".
func (ro *Rollouts) machines(set *roaring.Bitmap) string {
	n := int(set.GetCardinality())
	return fmt.Sprintf("%s (%s)", text.Counted(n, "machine"), text.Some(ro.names(set), n, namedMachines))
}

// names returns the IDs of the first machines of a set.
func (ro *Rollouts) names(set *roaring.Bitmap) (ids []string) {
	for _, agent := range ro.replica.State().AgentsOf(set) {
		if ids = append(ids, agent.ID); len(ids) == namedMachines {
			break
		}
	}
	return ids
}

// explainOne returns the command that shows where the first machine of a set has its settings from.
func (ro *Rollouts) explainOne(set *roaring.Bitmap) string {
	return "redflag settings explain --agent " + ro.names(set)[0]
}

func stamp(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 MST") }
