package events

import (
	"cmp"
	"time"

	"redflag/api"
	"redflag/consensus/state"
)

var rolloutKinds = []api.EventKind{api.EventRolloutHalted, api.EventRolloutFailing, api.EventRolloutWaiting, api.EventRolloutFailed}

const (
	// recent is how long after its end a rollout can become an event. It keeps the history of a
	// cluster out of the feed after an upgrade, and after old events are deleted.
	recent = 24 * time.Hour
	// failingAfter is the age from which a running rollout's failures are an event of their own.
	// A short rollout gets one event, when it halts or ends.
	failingAfter = 5 * time.Minute
	// windowGrace is the time that agents get to start after a maintenance window has opened.
	windowGrace = 15 * time.Minute
)

// rolloutWatch finds the rollouts that people should know of.
type rolloutWatch struct {
	downloads map[string]download // by rollout
	results   *results
}

// download is the progress of a rollout's running commands, which the replicated state lacks.
type download struct {
	bytes int64
	moved time.Time
}

func (w *rolloutWatch) noteDownloads(st *state.Machine, seen observations, now time.Time) {
	next := map[string]download{}
	for _, o := range seen {
		for id, n := range o.Downloaded {
			next[id] = download{bytes: next[id].bytes + n, moved: now}
		}
	}
	for id, d := range next {
		before, ok := w.downloads[id]
		if d.bytes <= before.bytes || !ok && IsUnresolved(st, api.EventRolloutWaiting, id) {
			next[id] = download{bytes: d.bytes, moved: before.moved}
		}
	}
	w.downloads = next
}

func (w *rolloutWatch) find(st *state.Machine, now time.Time) ([]state.Finding, error) {
	all := st.Rollouts()
	out, err := w.results.findFailed(st, all, now)
	for i := range all {
		r := &all[i]
		switch {
		case r.State == api.RolloutHalted:
			out = append(out, ofRollout(api.EventRolloutHalted, api.SeverityCritical, r, r.Failures(), Finished(r)))
		case Failing(st, r) && now.Sub(r.CreatedAt) >= failingAfter:
			out = append(out, ofRollout(api.EventRolloutFailing, api.SeverityWarning, r, r.Failures(), Finished(r)))
		case Stalled(st, r, now) && now.Sub(w.downloads[r.ID].moved) > patience(st):
			f := ofRollout(api.EventRolloutWaiting, api.SeverityWarning, r, 0, 0)
			f.Time = latest(r.CreatedAt, r.MovedAt, w.downloads[r.ID].moved)
			out = append(out, f)
		case newlyFinished(st, r, now):
			out = append(out, ofRollout(api.EventRolloutFinished, api.SeverityInfo, r, succeeded(r), r.Agents))
		}
	}
	return out, err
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

func succeeded(r *api.Rollout) int { return r.Counts[api.StateSucceeded] + r.Counts[api.StateKeptBack] }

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
// its maintenance window is open. Its agents may still be downloading.
func Stalled(st *state.Machine, r *api.Rollout, now time.Time) bool {
	return underway(r) && now.Sub(latest(r.CreatedAt, r.MovedAt)) > patience(st) &&
		api.WindowsOpen(r.Plan.Windows, now) && api.WindowsOpen(r.Plan.Windows, now.Add(-windowGrace))
}

// patience returns how long a rollout may make no progress. Machines with maintenance windows
// are often closed for most of a day.
func patience(st *state.Machine) time.Duration {
	most := st.Settings().Duration(api.SettingHealthPending)
	for _, layer := range st.SettingsLayers() {
		if layer.Key == api.SettingWindows {
			return max(most, 24*time.Hour)
		}
	}
	return most
}
