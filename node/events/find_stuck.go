package events

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/wire/waits"
	"redflag/node/presence"
)

// A rollout is stuck if one of its commands waits for a person. It then has an event of the kind
// api.EventRolloutWaiting, even while other machines make progress. The Part of that event is the cause.

// The causes that are no codes of waits.
const (
	stuckPaused    api.WaitCode = "paused"
	stuckUndone    api.WaitCode = "undone"
	stuckWithOther api.WaitCode = "other_halted"
)

const (
	seeRollout   = "see why: redflag rollout show {subject}"
	abortRollout = "; to give up instead: redflag rollout abort {subject}"
)

// stuckWords has the words for each cause. Every command in the advice that changes the rollout ends the wait.
var stuckWords = map[api.WaitCode]wording{
	stuckPaused: {
		"{who}{rollout} is paused, so no further machine gets its version",
		"go on with it: redflag rollout resume {subject}" + abortRollout,
	},
	stuckWithOther: {
		"{who}{rollout} is paused, because another rollout of its version has halted",
		"if the version is to blame, give it up: redflag rollout abort {subject}; otherwise go on with it: redflag rollout resume {subject}",
	},
	stuckUndone: {
		"{who}{rollout} waits, because its version was rolled back for some of its machines",
		"give it up: redflag rollout abort {subject}; to install the version again instead: redflag rollout resume {subject}",
	},
	waits.Broken: {
		"{who}an update has broken a machine, so {rollout} waits on the others at its location",
		"repair the broken machine; afterwards, or to go on without it: redflag rollout resume {subject}",
	},
	presence.MissedWindows: {
		"{machines} {has} been off during three maintenance windows although online in between, so {rollout} is not installed",
		"choose a window in which the machine is on: redflag settings set maintenance.windows='daily 12:00-13:00 local' --agent {first}",
	},
	waits.Disk:        {"{who}no room on the disk, so {rollout} waits", "free some disk space there" + abortRollout},
	waits.Degraded:    {"{who}the disk is full or read-only (degraded), so {rollout} waits", "free some disk space there, or make the disk writable" + abortRollout},
	waits.Missing:     {"{who}{rollout} waits for a file that no node has", "see how to replace the file: redflag commands --rollout {subject}" + abortRollout},
	waits.Unsupported: {"{who}the RedFlag agent is too old or cannot follow its window, so {rollout} waits", "see what to do: redflag agents show {first}" + abortRollout},
	waits.Never:       {"{who}{rollout} waits for machines that have no maintenance window left", "change their windows, in the setting maintenance.windows" + abortRollout},
}

// stuckKey is a rollout with a cause for which it is stuck.
type stuckKey struct {
	rollout string
	cause   api.WaitCode
}

// atFault returns the machine that needs a person if a command of an agent has a wait.
func atFault(agent string, w api.Wait) string {
	if w.Code == waits.Broken {
		return w.Machine
	}
	return agent
}

// forecastEvery is the time between two forecasts for a rollout that waits for its windows. Each asks all nodes.
const forecastEvery = time.Hour

// stuckWatch finds the rollouts that are stuck. Strings are the IDs of rollouts.
type stuckWatch struct {
	polled    map[string]api.WaitCode      // what the last polls say
	machines  map[stuckKey]*roaring.Bitmap // likewise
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
	w.machines = map[stuckKey]*roaring.Bitmap{}
	for _, o := range seen {
		for id, byCause := range o.StuckOn {
			for cause, machines := range byCause {
				key := stuckKey{id, cause}
				w.machines[key] = roaring.Or(cmp.Or(w.machines[key], roaring.New()), decode(machines))
			}
		}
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
		if agents := missing[r.ID]; agents != nil && !r.IsOver() {
			out = append(out, ofMissedWindows(r, agents))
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
			out = append(out, naming(ofStuck(r, cause), w.machinesOf(st, stuckKey{r.ID, cause})))
		}
	}
	w.since = since
	return out
}

func (w *stuckWatch) causeOf(st *state.Machine, r *api.Rollout, all []api.Rollout) api.WaitCode {
	switch {
	case r.Cause == api.RolloutWithOther && !stoppedWithOriginal(r, all):
		return stuckWithOther
	case r.State == api.RolloutPaused && !stoppedWithOriginal(r, all):
		return stuckPaused
	case !r.GoesOn(), r.Kind == api.KindRehearsePatches:
		return ""
	case !st.UndoneIn(r.ID).IsEmpty():
		return stuckUndone
	case w.forecasts[r.ID].never:
		return waits.Never
	}
	return w.polled[r.ID]
}

// machinesOf returns the machines that the event of a stuck rollout names.
func (w *stuckWatch) machinesOf(st *state.Machine, key stuckKey) *roaring.Bitmap {
	switch {
	case w.machines[key] != nil:
		return w.machines[key]
	case key.cause == stuckUndone:
		return st.UndoneIn(key.rollout)
	case key.cause == stuckPaused, key.cause == stuckWithOther, key.cause == waits.Never:
		return st.UnfinishedAgentsOf(key.rollout)
	}
	return roaring.New()
}

func ofStuck(r *api.Rollout, cause api.WaitCode) state.Finding {
	f := ofRollout(api.EventRolloutWaiting, api.SeverityWarning, r, 0, 0)
	f.Part = string(cause)
	if cause == stuckPaused { // wordsOfRollout knows a pause by its count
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
