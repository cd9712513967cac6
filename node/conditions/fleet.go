package conditions

import (
	"slices"
	"sync"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/events"
	"redflag/node/patching/compliance"
)

// facts is all that the rules know about one machine.
type facts struct {
	id string
	*compliance.Record
	// events has the unresolved events that name the machine.
	events  []*state.Event
	setback *setback // nil unless a change has left the machine damaged
	// These cost more, and most machines need none of them. comingSet returns a rollout of a patch set that has yet to
	// reach the machine, or "".
	comingSet                      func() string
	lastPoll                       func() time.Time
	planForUpdates, planForRestart func() plan
}

// event returns the first unresolved event of some kinds that names the machine, or nil.
func (f *facts) event(kinds ...api.EventKind) *state.Event {
	for _, e := range f.events {
		if slices.Contains(kinds, e.Kind) {
			return e
		}
	}
	return nil
}

// missedWindows returns the event that says that the machine is always off in its window, or nil.
func (f *facts) missedWindows() *state.Event {
	for _, e := range f.events {
		if events.IsAboutMissedWindows(e) {
			return e
		}
	}
	return nil
}

// fleet has what the replicated state says about all machines, read once.
type fleet struct {
	st       *state.Machine
	now      time.Time
	events   []eventWithAgents
	setbacks map[string]*setback // by agent
	policies []api.PolicyStatus
	blocks   []api.PatchBlock
	courses  []course
	// mayNotPatch returns the agents that lack the permission to install packages.
	mayNotPatch func() map[string]bool
	// lastPolls returns when the agents of silentAgents have last polled, as far as a node remembers that.
	lastPolls func() map[string]time.Time
}

type eventWithAgents struct {
	*state.Event
	agents *roaring.Bitmap
}

func readFleet(st *state.Machine, restarts func(api.Kind, string, string) api.RebootPolicy, now time.Time) *fleet {
	f := &fleet{st: st, now: now, policies: st.Policies(now), blocks: st.Blocks(nil), courses: readCourses(st, restarts)}
	for _, e := range st.UnresolvedEvents() {
		if agents, err := state.DecodeAgents(e.Agents); err == nil {
			f.events = append(f.events, eventWithAgents{e, agents})
		}
	}
	return f
}

func (f *fleet) factsOf(a *api.Agent, r *compliance.Record) *facts {
	ordinal, _ := f.st.Ordinal(a.ID)
	m := &facts{id: a.ID, Record: r, setback: f.setbacks[a.ID]}
	m.comingSet = func() string { return f.coming(ordinal, (*course).installsPatches) }
	m.lastPoll = func() time.Time { return f.lastPolls()[a.ID] }
	m.planForUpdates = sync.OnceValue(func() plan { return f.planForUpdates(a, r.Missing) }) // several rules ask
	m.planForRestart = func() plan { return f.planForRestart(a, ordinal, r.Restart) }
	for _, e := range f.events {
		if e.agents.Contains(ordinal) {
			m.events = append(m.events, e.Event)
		}
	}
	return m
}

func (f *fleet) hasEvent(kinds ...api.EventKind) bool {
	return slices.ContainsFunc(f.events, func(e eventWithAgents) bool { return slices.Contains(kinds, e.Kind) })
}

// silenceKinds are the events that name silent machines.
var silenceKinds = []api.EventKind{api.EventAgentsSilent, api.EventRegionSilent}

// maxSilent limits the last polls that a node fetches from the others.
const maxSilent = 200

// silentAgents returns the first of the silent agents.
func (f *fleet) silentAgents() (ids []string) {
	for _, e := range f.events {
		if !slices.Contains(silenceKinds, e.Kind) {
			continue
		}
		for _, a := range f.st.AgentsOf(e.agents) {
			if len(ids) == maxSilent {
				return ids
			}
			ids = append(ids, a.ID)
		}
	}
	return ids
}
