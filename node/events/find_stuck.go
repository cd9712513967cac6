package events

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/waits"
	"redflag/node/presence"
)

// A rollout is stuck if one of its commands waits for a person. It then has an event of the kind
// api.EventRolloutWaiting, even while other machines make progress. The Part of that event is the cause.

// The causes that are no codes of waits.
const (
	stuckPaused api.WaitCode = "paused"
	stuckUndone api.WaitCode = "undone"
)

const (
	seeRollout   = "see why: redflag rollout show {subject}"
	seeMachines  = "see which, and why: redflag commands --rollout {subject}"
	abortRollout = "; to give up: redflag rollout abort {subject}"
)

// stuckWords has the words for each cause. Every command in the advice that changes the rollout ends the wait.
var stuckWords = map[api.WaitCode]wording{
	stuckPaused: {
		"{rollout} is paused, so no further machine gets its version",
		seeRollout + abortRollout + "; to go on: redflag rollout resume {subject}",
	},
	stuckUndone: {
		"{rollout} waits, because its version was rolled back for some of its machines",
		seeMachines + abortRollout + "; to install the version again: redflag rollout resume {subject}",
	},
	waits.Broken: {
		"{rollout} waits, because a broken machine stops its neighbours",
		seeMachines + "; repair that machine, and then, or to go on without it: redflag rollout resume {subject}",
	},
	presence.MissedWindows: {
		"{agents} {has} been off during three maintenance windows although online in between, so {rollout} is not installed{names}",
		"choose a window in which the machine is on: redflag settings set maintenance.windows='daily 12:00-13:00 local' --agent {first}",
	},
	waits.Disk:        {"{rollout} waits for machines whose disks have no room", seeMachines + "; free some space" + abortRollout},
	waits.Degraded:    {"{rollout} waits for machines that are degraded", seeMachines + "; repair them" + abortRollout},
	waits.Missing:     {"{rollout} waits for a file that no node has", seeMachines + abortRollout},
	waits.Unsupported: {"{rollout} waits for agents that are too old for it", seeMachines + "; upgrade them" + abortRollout},
	waits.Never:       {"{rollout} waits for machines that have no window left", seeMachines + "; change their windows" + abortRollout},
}

// forecastEvery is the time between two forecasts for a rollout that waits for its windows. Each asks all nodes.
const forecastEvery = time.Hour

// stuckWatch finds the rollouts that are stuck. All maps are by rollout.
type stuckWatch struct {
	polled    map[string]api.WaitCode // what the last polls say
	forecasts map[string]outlook
	since     map[string]time.Time
	alwaysOff *roaring.Bitmap // see the function; nil until the nodes have been heard
}

// outlook is what the last forecast of a rollout has said.
type outlook struct {
	at    time.Time
	never bool
}

func (w *stuckWatch) notePolls(seen observations) {
	w.polled = map[string]api.WaitCode{}
	for _, o := range seen {
		for id, code := range o.Stuck {
			w.polled[id] = max(w.polled[id], code) // the same one in every round
		}
	}
}

// noteForecasts finds out whether the windows that rollouts wait for will ever open, which no poll says.
func (w *stuckWatch) noteForecasts(ctx context.Context, seen observations, waitOf func(context.Context, string) *api.Wait, now time.Time) {
	scheduled := map[string]bool{}
	for _, o := range seen {
		maps.Copy(scheduled, o.Scheduled)
	}
	next := map[string]outlook{}
	for id := range scheduled {
		next[id] = w.forecasts[id]
		if now.Sub(next[id].at) >= forecastEvery {
			wait := waitOf(ctx, id)
			next[id] = outlook{at: now, never: wait != nil && wait.Code == waits.Never}
		}
	}
	w.forecasts = next
}

// find returns the findings about stuck rollouts. A cause must last for a while, because a person may be at work already.
func (w *stuckWatch) find(st *state.Machine, all []api.Rollout, now time.Time) (out []state.Finding) {
	since := map[string]time.Time{}
	missing := alwaysOffByRollout(st, w.alwaysOff)
	for i := range all {
		r := &all[i]
		cause := w.causeOf(st, r, all)
		if agents := missing[r.ID]; agents != nil && cause == "" && r.State == api.RolloutRunning {
			out = append(out, about(ofStuck(r, presence.MissedWindows), agents))
		}
		if cause == "" {
			continue
		}
		since[r.ID] = now
		if earlier, ok := w.since[r.ID]; ok {
			since[r.ID] = earlier
		}
		looksFinished := r.Unfinished()+r.Soaking == 0 // and yet it keeps its version from new machines
		if looksFinished || now.Sub(since[r.ID]) > patience(st) || IsUnresolved(st, api.EventRolloutWaiting, r.ID) {
			out = append(out, ofStuck(r, cause))
		}
	}
	w.since = since
	return out
}

func (w *stuckWatch) causeOf(st *state.Machine, r *api.Rollout, all []api.Rollout) api.WaitCode {
	switch {
	case r.State == api.RolloutPaused && !stoppedWithOriginal(r, all):
		return stuckPaused
	case r.State != api.RolloutRunning, r.Kind == api.KindRehearsePatches:
		return ""
	case !st.UndoneIn(r.ID).IsEmpty():
		return stuckUndone
	case w.forecasts[r.ID].never:
		return waits.Never
	}
	return w.polled[r.ID]
}

func ofStuck(r *api.Rollout, cause api.WaitCode) state.Finding {
	f := ofRollout(api.EventRolloutWaiting, api.SeverityWarning, r, 0, 0)
	f.Part = string(cause)
	if cause == stuckPaused { // nodes up to 1.0.0 know a pause by its count
		f.Count, f.Of = r.Agents, r.Agents
	} else {
		f.Time = r.CreatedAt
	}
	return f
}

// stoppedWithOriginal reports whether the event of its original covers a follow-up or a retry that is paused or halted.
func stoppedWithOriginal(r *api.Rollout, all []api.Rollout) bool {
	return r.FollowUpOf != "" && r.Kind != api.KindRollback &&
		slices.ContainsFunc(all, func(o api.Rollout) bool { return o.ID == r.FollowUpOf && o.State == r.State })
}
