package presence

import (
	"context"
	"net/http"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/internal/wire/protocol"
	"redflag/internal/wire/waits"
	"redflag/node/nodes"
)

const pathSightings = "/v1/mesh/sightings"

// Sighting is what the last poll of an agent says about when its machine can change.
type Sighting struct {
	Online bool `json:"online"`
	// Zone is the result of waits.ZoneOf, and Windows is that of api.Machine.
	Zone    string `json:"zone"`
	Windows string `json:"windows"`
	// Held says that something holds the machine.
	Held bool `json:"held"`
	// Protocol is that of api.Presence.
	Protocol int `json:"protocol"`
	// Uninformed says that the agent is offline, and lacks its latest settings.
	Uninformed bool `json:"uninformed"`
}

// Unseen is the Sighting of an agent whose last poll no node has.
var Unseen = Sighting{Zone: waits.AnyZone, Uninformed: true}

// Step is what the last poll of an agent says about one of its commands.
type Step struct {
	// Wait is zero while the agent works on the command.
	Wait api.Wait `json:"wait"`
	// Ready says that it has all that it needs, and Fetches that it is getting that.
	Ready   bool `json:"ready"`
	Fetches bool `json:"fetches"`
}

// StepOf says why a command waits. ok is false if the poll says nothing about it. The node's reason comes before the agent's.
func StepOf(p *api.Presence, commandID string) (s Step, ok bool) {
	if i := slices.IndexFunc(p.Progress, func(x api.Progress) bool { return x.CommandID == commandID }); i >= 0 {
		x := &p.Progress[i]
		if ok, s.Fetches = true, x.Phase == api.PhaseDownloading || x.Phase == api.PhaseVerifying; x.Waiting != "" {
			s = Step{Wait: waits.Told(x.Code, x.Waiting), Ready: x.Phase == api.PhaseWaiting || x.Phase == api.PhaseHeld}
		}
	}
	if i := slices.IndexFunc(p.Waiting, func(w api.Waiting) bool { return w.CommandID == commandID }); i >= 0 {
		s.Wait, ok = waits.Told(p.Waiting[i].Code, p.Waiting[i].Reason), true
		s.Wait.Machine = p.Waiting[i].Machine
	}
	return s, ok
}

// EachStep calls f for each command that a poll says something about, maybe twice.
func EachStep(p *api.Presence, f func(commandID string, s Step)) {
	for i := range p.Progress {
		s, _ := StepOf(p, p.Progress[i].CommandID)
		f(p.Progress[i].CommandID, s)
	}
	for i := range p.Waiting {
		s, _ := StepOf(p, p.Waiting[i].CommandID)
		f(p.Waiting[i].CommandID, s)
	}
}

// Sighter returns a function that returns the Sighting of an agent by its last poll, which may be nil.
func (g *Registry) Sighter() func(*api.Agent, *api.Presence) Sighting {
	idle := g.pollIdle()
	return func(a *api.Agent, p *api.Presence) Sighting {
		if p == nil {
			return Unseen
		}
		s := Sighting{Online: isOnline(p, idle(a)), Zone: waits.ZoneOf(p), Windows: p.Machine.Windows, Protocol: p.Protocol}
		s.Held = p.Readiness != nil && slices.ContainsFunc(p.Readiness.Blocked, func(b api.Blocked) bool { return b.Gate == api.GateHold })
		if !s.Online && len(p.Progress) > 0 && !protocol.UpdateOnly(p.Protocol) {
			s.Uninformed = g.replica.State().SettingsFor(a.Target()).Version != p.SettingsVersion
		}
		return s
	}
}

// Sightings has the last polls of many agents, as sets of those that have said the same.
type Sightings struct {
	Agents []Group[Sighting] `json:"agents"`
	// Steps has the steps of each rollout.
	Steps map[string][]Group[Step] `json:"steps"`
}

// Group is a set of agents with one value.
type Group[T any] struct {
	Value  T      `json:"value"`
	Agents []byte `json:"agents"` // a bitmap of their ordinals
}

// Each calls f with the ordinal of each agent of the group.
func (g *Group[T]) Each(f func(ordinal uint32)) {
	set := roaring.New()
	if set.UnmarshalBinary(g.Agents) == nil && set.Validate() == nil && set.GetCardinality() <= maxGroup {
		set.Iterate(func(ordinal uint32) bool { f(ordinal); return true })
	}
}

// maxGroup bounds the work that another node can cause with a few bytes.
const maxGroup = 1 << 22

type grouping[T comparable] map[T]*roaring.Bitmap

func (g grouping[T]) add(value T, ordinal uint32) {
	if g[value] == nil {
		g[value] = roaring.New()
	}
	g[value].Add(ordinal)
}

func (g grouping[T]) groups() (all []Group[T]) {
	for value, set := range g {
		b, _ := set.ToBytes() // it writes to memory
		all = append(all, Group[T]{value, b})
	}
	return all
}

func (g *Registry) sightingsHere(selector api.Selector) Sightings {
	st, sight, polled := g.replica.State(), g.Sighter(), g.Here()
	agents, steps := grouping[Sighting]{}, map[string]grouping[Step]{}
	for ordinal, a := range st.AgentsOf(st.Selected(selector)) {
		if p := polled[a.ID]; p != nil {
			agents.add(sight(a, p), ordinal)
			EachStep(p, func(commandID string, s Step) {
				rollout, _, _ := api.SplitCommandID(commandID)
				if steps[rollout] == nil {
					steps[rollout] = grouping[Step]{}
				}
				steps[rollout].add(s, ordinal)
			})
		}
	}
	out := Sightings{agents.groups(), map[string][]Group[Step]{}}
	for rollout, found := range steps {
		if st.RolloutSize(rollout) > 0 { // an agent can claim any command
			out.Steps[rollout] = found.groups()
		}
	}
	return out
}

// MeshSightings returns the sightings of this node to another one.
func (g *Registry) MeshSightings(_ *http.Request, selector api.Selector) (any, error) {
	return g.sightingsHere(selector), nil
}

// SightingsEverywhere returns the sightings of the selected agents at each node that answers.
func (g *Registry) SightingsEverywhere(ctx context.Context, selector api.Selector) []Sightings {
	all := []Sightings{g.sightingsHere(selector)}
	for _, a := range nodes.Ask[Sightings](ctx, g.nodes, nodes.Request{Path: pathSightings, Body: selector}) {
		all = append(all, a.Value)
	}
	return all
}
