package events

import (
	"cmp"
	"maps"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/wire/waits"
	"redflag/node/replica"
)

var rolloutKinds = []api.EventKind{
	api.EventRolloutHalted, api.EventRolloutFailing, api.EventRolloutWaiting, api.EventRolloutFailed, api.EventRolloutHarmed,
}

const (
	// recent is how long after finishing a rollout can still cause an event. It keeps the history of a
	// cluster out of the feed after an upgrade, and after old events are deleted.
	recent = 24 * time.Hour
	// failingAfter is how old a running rollout must be before its failures get their own event.
	// A short rollout gets a single event, when it halts or finishes.
	failingAfter = 5 * time.Minute
	// windowGrace is the time that agents get to start after a maintenance window has opened.
	windowGrace = 15 * time.Minute
	// rolloutPage is the number of rollouts that are read each time the state is locked.
	rolloutPage = 50
)

// rolloutWatch finds the rollouts that operators should know about.
type rolloutWatch struct {
	activities map[string]activity // by rollout
	results    *results
	unfinished results // of rollouts that have halted or are failing
	stuck      stuckWatch
	all        replica.Memo[uint64, []api.Rollout] // by the applied index
}

func newRolloutWatch(rs *results) *rolloutWatch {
	return &rolloutWatch{activities: map[string]activity{}, results: rs}
}

// activity is the progress of a rollout that only polls show: its agents are downloading, or waiting for
// their maintenance windows.
type activity struct {
	bytes int64
	moved time.Time
}

func (w *rolloutWatch) noteActivity(st *state.Machine, seen observations, now time.Time) {
	w.stuck.notePolls(seen)
	w.stuck.alwaysOff = alwaysOff(st, seen)
	downloaded := map[string]int64{}
	for _, o := range seen {
		for id, n := range o.Downloaded {
			downloaded[id] += n
		}
		for id := range o.Scheduled {
			w.activities[id] = activity{bytes: w.activities[id].bytes, moved: now}
		}
	}
	for id, n := range downloaded {
		a, known := w.activities[id] // a new leader has nothing to compare with
		if n > a.bytes && (known || !IsUnresolved(st, api.EventRolloutWaiting, id)) {
			a.moved = now
		}
		w.activities[id] = activity{bytes: n, moved: a.moved}
	}
	maps.DeleteFunc(w.activities, func(id string, _ activity) bool {
		r, ok := st.Rollout(id)
		return !ok || r.IsOver()
	})
}

func (w *rolloutWatch) find(st *state.Machine, now time.Time) ([]state.Finding, error) {
	all, _ := w.all.Get(st.Applied(), now, func() ([]api.Rollout, error) { return allRollouts(st), nil })
	out, err := w.results.findFailed(st, all, now)
	if err != nil {
		return nil, err
	}
	harm, err := w.results.findOldHarm(st, all)
	if err != nil {
		return nil, err
	}
	out = append(out, harm...)
	out = append(out, w.stuck.find(st, all, now)...) // these come first, because the first finding of a kind counts
	w.unfinished.nextRound()
	for i := range all {
		r := &all[i]
		if f, ok := findHarm(st, r, now); ok {
			out = append(out, f)
		}
		switch {
		case r.State == api.RolloutHalted && !stoppedWithOriginal(r, all):
			out = append(out, w.withFailed(st, findHalt(r, all), withFollowUps(r, all)))
		case Failing(st, r) && now.Sub(r.CreatedAt) >= failingAfter:
			f := ofRollout(api.EventRolloutFailing, api.SeverityWarning, r, r.Failures(), Finished(r))
			out = append(out, w.withFailed(st, f, []*api.Rollout{r}))
		case Stalled(st, r, now) && now.Sub(w.activities[r.ID].moved) > patience(st):
			f := ofRollout(api.EventRolloutWaiting, api.SeverityWarning, r, 0, 0)
			f.Time = latest(r.CreatedAt, r.MovedAt, w.activities[r.ID].moved)
			out = append(out, naming(f, st.UnfinishedAgentsOf(r.ID)))
		case newlyFinished(st, r, now):
			out = append(out, ofRollout(api.EventRolloutFinished, api.SeverityInfo, r, succeeded(r), r.Agents))
		}
	}
	return out, nil
}

// withFailed returns f with the machines on which some rollouts have failed.
func (w *rolloutWatch) withFailed(st *state.Machine, f state.Finding, rollouts []*api.Rollout) state.Finding {
	failed := roaring.New()
	for _, r := range rollouts {
		if r.Failures() == 0 {
			continue
		}
		failed.Or(decode(encode(st, harmedBy(r))))
		if res, err := w.unfinished.of(st, r); err == nil { // the event must open without the names too
			failed.Or(res.failed)
		}
	}
	return naming(f, failed)
}

// withFollowUps returns r and those of its follow-ups that can halt it.
func withFollowUps(r *api.Rollout, all []api.Rollout) []*api.Rollout {
	parts := []*api.Rollout{r}
	for i := range all {
		if late := &all[i]; late.FollowUpOf == r.ID && late.Kind == r.Kind && late.RetryOf == "" {
			parts = append(parts, late)
		}
	}
	return parts
}

// findHalt returns the finding about a halted rollout. It counts the machines of its follow-ups too.
func findHalt(r *api.Rollout, all []api.Rollout) state.Finding {
	var failed, finished int
	for _, part := range withFollowUps(r, all) {
		failed += part.Failures()
		finished += Finished(part)
	}
	f := ofRollout(api.EventRolloutHalted, api.SeverityCritical, r, failed, finished)
	if failed == 0 && r.Cause == api.RolloutByFailures { // such as those of a catch-up, which is another rollout
		f.Part = string(r.Cause)
	}
	return f
}

// findHarm returns the finding about agents that a rollout has lost, or that have failed their soak. The
// finding lasts until the agents are back or the rollout is aborted. For a finished rollout it lasts
// until an operator resolves it.
func findHarm(st *state.Machine, r *api.Rollout, now time.Time) (state.Finding, bool) {
	ids := harmedBy(r)
	if len(ids) == 0 || r.State == api.RolloutCancelled {
		return state.Finding{}, false
	}
	last, _ := st.LastEvent(state.EventKey{Kind: api.EventRolloutHarmed, Subject: r.ID})
	if r.IsOver() && !IsUnresolved(st, api.EventRolloutHarmed, r.ID) && (last.ResolvedBy != "" || now.Sub(r.MovedAt) > recent) {
		return state.Finding{}, false
	}
	f := ofRollout(api.EventRolloutHarmed, api.SeverityCritical, r, max(len(ids), r.Lost+r.Unwell), r.Released)
	f.Agents, _ = st.AgentSet(ids) // the count is right without the names
	return f, true
}

// harmedBy returns the first agents that a rollout has lost, or that have failed their soak.
func harmedBy(r *api.Rollout) (ids []string) {
	for _, c := range r.Concerns {
		if c.Kind == api.ConcernLost || c.Kind == api.ConcernUnwell {
			ids = append(ids, c.AgentID)
		}
	}
	return ids
}

// allRollouts returns the rollouts, newest first. Log entries can be applied between pages.
func allRollouts(st *state.Machine) []api.Rollout {
	all, next := st.RolloutsBefore(0, rolloutPage)
	for next != 0 {
		var page []api.Rollout
		page, next = st.RolloutsBefore(next, rolloutPage)
		all = append(all, page...)
	}
	return all
}

func ofRollout(kind api.EventKind, severity api.Severity, r *api.Rollout, count, of int) state.Finding {
	f := finding(kind, r.ID, severity)
	f.Action, f.Artifact, f.Version, f.Wave, f.Count, f.Of = r.Kind, r.Artifact, cmp.Or(r.Version, r.Undoes), r.Wave, count, of
	return f
}

// settled reports whether a rollout has finished, except on agents that are offline.
func settled(r *api.Rollout) bool { return r.State == api.RolloutDone || r.OnlyOffline() }

// underway reports whether agents should be working on a rollout. A rehearsal does not count: its
// operator is waiting for the result.
func underway(r *api.Rollout) bool {
	return r.State == api.RolloutRunning && !settled(r) && r.Kind != api.KindRehearsePatches
}

func succeeded(r *api.Rollout) int {
	return r.Counts[api.StateSucceeded] + r.Counts[api.StateKeptBack] - r.Unwell
}

// Finished returns the number of agents on which a rollout has succeeded or failed.
func Finished(r *api.Rollout) int { return succeeded(r) + r.Failures() }

// newlyFinished reports whether a rollout has succeeded and has no event yet. Scans, follow-ups and
// the tasks of the pool are routine.
func newlyFinished(st *state.Machine, r *api.Rollout, now time.Time) bool {
	_, _, task := api.SplitPoolRollout(r.ID)
	if !settled(r) || r.Failures() > 0 || succeeded(r) == 0 || r.Kind.OnlyReads() || r.FollowUpOf != "" || task || now.Sub(r.MovedAt) > recent {
		return false
	}
	last, _ := st.LastEvent(state.EventKey{Kind: api.EventRolloutFinished, Subject: r.ID})
	return last.OpenedAt.Before(r.CreatedAt)
}

// Failing reports whether a rollout continues although too many of its commands fail.
func Failing(st *state.Machine, r *api.Rollout) bool {
	return underway(r) && int64(r.Failures())*100 > st.Settings().Int(api.SettingHealthFailing)*int64(Finished(r))
}

// Stalled reports whether no command of a rollout has started or finished for too long, although
// its maintenance window is open. Its agents may still be active, see activity.
func Stalled(st *state.Machine, r *api.Rollout, now time.Time) bool {
	calendar := waits.NewCalendar(r.Kind, r.Plan.Urgent, r.Plan.Windows, api.Settings{}, api.Machine{Zone: waits.AnyZone})
	calendar.IgnoreWindows(r.Plan.IgnoreWindowsUntil)
	return underway(r) && now.Sub(latest(r.CreatedAt, r.MovedAt, r.SoakUntil)) > patience(st) &&
		calendar.Open(now) && calendar.Open(now.Add(-windowGrace))
}

// patience returns how long a rollout may go without progress.
func patience(st *state.Machine) time.Duration {
	return st.Settings().Duration(api.SettingHealthPending)
}
