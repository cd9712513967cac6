package state

import (
	"cmp"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// A request may leave out any part of a plan. The state fills in the rest when it creates the rollout, so the CLI, the API,
// the dashboard and policies all get the same plan, and the proposing node has no say in it.

// WithDefaults returns the entry that a cluster at a log level accepts for e: at Level, one that gets the default plan.
func (e CreateRollout) WithDefaults(level int) CreateRollout {
	if e.RetryOf != "" { // it has the completed plan of its original
		return e
	}
	plan := e.plan()
	e.Plan = &plan
	if plan.DefaultWaves && level > Floor { // the plan is a copy of another rollout's
		plan.Waves = nil
	}
	plan.Completed, plan.DefaultWaves, plan.HalfSite = false, false, false
	if level <= Floor { // without defaults, these say nothing
		plan.NoSoak, plan.NoSiteLimit, plan.NoEarlyDownload = false, false, false
	}
	_, _, isPoolTask := api.SplitPoolRollout(e.ID)
	e.Defaults = level > Floor && e.Kind.ChangesMachine() && !isPoolTask
	return e
}

// CompletedPlan returns the plan that a new rollout to members would get.
func (m *Machine) CompletedPlan(e CreateRollout, members *roaring.Bitmap) *api.Plan {
	e = e.WithDefaults(m.Level())
	row := rolloutRow{Kind: e.Kind, Artifact: e.Artifact, Version: e.Version, Selector: e.Selector, Plan: e.plan()}
	if e.Defaults {
		m.mu.RLock()
		defer m.mu.RUnlock()
		m.index.completePlan(&row, members)
	}
	return &row.Plan
}

// completePlan fills in what the plan of a new rollout leaves open.
func (x *index) completePlan(r *rolloutRow, members *roaring.Bitmap) {
	plan := &r.Plan
	plan.Completed = true
	// A rollback returns to a version that the machines have run, and a catch-up set has only what a patch day has proved.
	isProved := r.Kind == api.KindRollback || x.patchDayOfCatchUp(x.patchSetOf(r)) != nil
	if !isProved && !plan.HasWaves() {
		plan.Waves, plan.DefaultWaves = x.defaultWaves(members), true
	}
	// A machine that is named alone has nobody behind it. A halt would only stop the version's other rollouts, and the retry.
	isAlone := plan.DefaultWaves && len(r.Selector.Agents) == 1
	if plan.HasWaves() && !isAlone && !plan.HasFailureLimit() {
		plan.MaxFailurePercent = plan.DefaultFailureLimit()
	}
	if !plan.NoSoak {
		plan.Soak = cmp.Or(plan.Soak, api.Duration(x.clusterSettings().Duration(api.SettingSoak)))
	}
	// A turn needs a node's permission, and a machine that has fetched ahead must be able to install without a link.
	plan.HalfSite = plan.PerSite == 0 && !plan.NoSiteLimit && !plan.NoTurns && !plan.FetchAhead
	plan.DownloadEarly = r.Kind == api.KindInstall && !plan.NoEarlyDownload && !plan.FetchAhead
}

// defaultWaves returns the waves before the last one, for a rollout whose plan names none.
func (x *index) defaultWaves(members *roaring.Bitmap) []api.Wave {
	first := api.Wave{Labels: map[string]string{api.CanaryLabel: api.CanaryRing}}
	if !members.Intersects(x.selectAgents(api.Selector{Labels: first.Labels})) {
		first = api.Wave{Agents: 1}
	}
	if members.GetCardinality() < api.SecondWaveFrom {
		return []api.Wave{first}
	}
	return []api.Wave{first, {Percent: api.SecondWavePercent}}
}

// checkSoaksFit refuses a rollout that would expire during the soaks between its waves.
func (r *rolloutRow) checkSoaksFit() *api.Error {
	soaks := r.Plan.Soak * api.Duration(len(waveTotals(r))-1)
	if r.Renews || soaks < api.Duration(r.Plan.RolloutExpiry()) {
		return nil
	}
	return api.Errorf(api.CodeInvalid, "the soaks take %s, and the rollout expires after %s", soaks, api.Duration(r.Plan.RolloutExpiry())).
		WithHint("use a shorter --soak, or a longer --expires")
}

// maxPreferred limits the sets in CreateRollout.Preferred.
const maxPreferred = 64

// preferredAgents returns the sets from which a rollout draws its waves first, in their order. It leaves out a set that
// cannot be decoded, because the order is only advice.
func (r *rolloutRow) preferredAgents() (sets []*roaring.Bitmap) {
	for _, encoded := range r.Preferred {
		if set, err := decodeBitmap(encoded); err == nil {
			sets = append(sets, set)
		}
	}
	return sets
}

// isDefaultCanaryWave reports whether the open wave is that of the labelled canaries of a default plan. Unlike with a label
// that the operator has named, another machine goes first if no canary can.
func (a *activeRollout) isDefaultCanaryWave() bool {
	return a.row.Plan.DefaultWaves && a.wave == 1 && a.row.Canaries > 0
}

// showDone shows a running rollout as done if all of its online machines have finished. It goes on watching them, and
// offline machines still get their commands.
func (a *activeRollout) showDone(p *progressRow, out *api.Rollout) {
	wasTried := func(s api.State) bool { return s.Terminal() && s != api.StateCancelled }
	if out.State == api.RolloutRunning && p.count(wasTried) > 0 && a.awaitsNoOnlineAgent() {
		out.State = api.RolloutDone
	}
}

func (a *activeRollout) awaitsNoOnlineAgent() bool {
	return a.isInWatchedLastWave() && !a.row.Plan.Dynamic && a.hasNoWorkingAgents()
}

func (a *activeRollout) isInWatchedLastWave() bool {
	return a.row.Plan.Completed && a.wave >= len(a.waves)
}

// countSwitchedOff returns how many of the failures of the last wave are only machines that have installed well, and have
// then gone silent in their soak. People switch machines off, so these halt nothing unless they are most of those tried.
// They still cause an event, and keep their turns.
func (a *activeRollout) countSwitchedOff(failed, tried int) int {
	if !a.isInWatchedLastWave() || a.row.Plan.NoFailures || a.lost.IsEmpty() {
		return 0
	}
	if n := min(failed, int(a.lost.AndCardinality(a.soaking))); n < minLateFailures || n*2 <= tried {
		return n
	}
	return 0
}
