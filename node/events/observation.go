package events

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/wire/protocol"
	"redflag/internal/wire/waits"
	"redflag/node/nodes"
	"redflag/node/presence"
)

const (
	pathObservation = "/v1/mesh/observation"
	// maxCompared limits the agents whose polls at different nodes are compared in one round.
	maxCompared = 500
)

// Observation holds what one node knows beyond the replicated state. Sets of agents are
// bitmaps, so the size of an Observation hardly depends on the size of the fleet.
type Observation struct {
	// Punctual has the agents whose next poll is not overdue.
	Punctual []byte `json:"punctual"`
	// Problems has the agents that had a problem at their last poll.
	Problems map[api.EventKind][]byte `json:"problems"`
	// Unproved has the agents whose process this node has not known for long enough to rule a problem out. It has
	// only the kinds of unresolved events.
	Unproved map[api.EventKind][]byte `json:"unproved,omitempty"`
	// Returning has the punctual agents whose withdrawn version a rollback is about to replace.
	Returning []byte `json:"returning"`
	// Downloaded has the bytes that running commands have downloaded, by rollout.
	Downloaded map[string]int64 `json:"downloaded"`
	// Scheduled has the rollouts with a command that is waiting for its calendar, or for a hold.
	Scheduled map[string]bool `json:"scheduled"`
	// Stuck has the rollouts with a command that waits for a person, and why.
	Stuck map[string]api.WaitCode `json:"stuck,omitempty"`
	// AlwaysOff has the agents that have missed three windows, although they were online in between.
	AlwaysOff []byte `json:"always_off,omitempty"`
	// StuckOn has, by rollout and cause, the machines that need the person.
	StuckOn map[string]map[api.WaitCode][]byte `json:"stuck_on,omitempty"`
	// Own is what the node has found by itself: see ownKinds.
	Own []state.Finding `json:"own"`
}

// MeshObservation returns the observation of this node to the leader.
func (ev *Events) MeshObservation(*http.Request) (any, error) { return ev.observation(), nil }

// fleetRound returns the time between two rounds in which the leader compares the observations with the events.
func (ev *Events) fleetRound() time.Duration {
	return ev.cfg.Replica.Pause(min(ev.cfg.Replica.State().Settings().Duration(api.SettingPollIdle)/3, ev.cfg.Replica.Leisurely(maxFleetRound)))
}

// lookPause returns how often a node looks whether its observation has changed.
func (ev *Events) lookPause() time.Duration { return ev.fleetRound() / 2 }

func (ev *Events) observation() Observation {
	o := observe(ev.cfg.Replica.State(), ev.cfg.Presence.Polls(), time.Now())
	o.Own = ev.Own()
	if agents := ev.cfg.Presence.AlwaysOffInWindow(); len(agents) > 0 {
		o.AlwaysOff = encode(ev.cfg.Replica.State(), agents)
	}
	return o
}

// observe summarizes the last polls of agents.
func observe(st *state.Machine, polls []*api.Presence, now time.Time) Observation {
	o := Observation{Problems: map[api.EventKind][]byte{}, Downloaded: map[string]int64{}, Scheduled: map[string]bool{}, Stuck: map[string]api.WaitCode{}}
	idle := st.Settings().Duration(api.SettingPollIdle)
	punctual, returning := make([]string, 0, len(polls)), []string(nil)
	problems := map[api.EventKind][]string{}
	stuck := map[stuckKey][]string{}
	for _, p := range polls {
		id := p.AgentID
		kinds, returns := problemsOf(st, p)
		for _, kind := range kinds {
			problems[kind] = append(problems[kind], id)
		}
		if now.Sub(p.LastPoll) > presence.DueWithin(p, idle) {
			continue
		}
		punctual = append(punctual, id)
		if returns {
			returning = append(returning, id)
		}
		o.noteCommands(st, p, stuck)
	}
	o.Punctual, o.Returning = encode(st, punctual), encode(st, returning)
	o.Unproved = unprovedAgents(st, polls)
	for kind, ids := range problems {
		o.Problems[kind] = encode(st, ids)
	}
	o.StuckOn = map[string]map[api.WaitCode][]byte{}
	for key, ids := range stuck {
		if o.StuckOn[key.rollout] == nil {
			o.StuckOn[key.rollout] = map[api.WaitCode][]byte{}
		}
		o.StuckOn[key.rollout][key.cause] = encode(st, ids)
	}
	return o
}

// noteCommands notes what the commands of an agent do, and adds to machines those that keep one stuck.
func (o *Observation) noteCommands(st *state.Machine, p *api.Presence, machines map[stuckKey][]string) {
	for _, progress := range p.Progress {
		if rollout, _, _ := api.SplitCommandID(progress.CommandID); st.CorrelationIDOf(rollout) != "" { // an agent can claim any command ID
			o.Downloaded[rollout] += progress.Transfer.Done
		}
	}
	presence.EachStep(p, func(commandID string, s presence.Step) {
		code := s.Wait.Code
		rollout, _, _ := api.SplitCommandID(commandID)
		if _, stuck := stuckWords[code]; stuck && st.CorrelationIDOf(rollout) != "" {
			o.Stuck[rollout] = max(o.Stuck[rollout], code)
			key := stuckKey{rollout, code}
			machines[key] = append(machines[key], atFault(p.AgentID, s.Wait))
		}
		if waits.IsCalendar(code) || code == waits.FetchWindow || code == waits.Hold { // a hold has its own event
			if !o.Scheduled[rollout] && st.RolloutSize(rollout) > 0 {
				o.Scheduled[rollout] = true
			}
		}
	})
}

func problemsOf(st *state.Machine, p *api.Presence) (kinds []api.EventKind, returning bool) {
	if protocol.UpdateOnly(p.Protocol) {
		kinds = append(kinds, api.EventAgentsOutdated)
	}
	if p.Readiness != nil && p.Readiness.Degraded != "" {
		kinds = append(kinds, api.EventAgentsDegraded)
	}
	if p.Readiness != nil && p.Readiness.Damage != "" {
		kinds = append(kinds, api.EventAgentsDamaged)
	}
	if slices.ContainsFunc(p.Progress, func(x api.Progress) bool { return x.Phase == api.PhaseHeld }) {
		kinds = append(kinds, api.EventAgentsHeld)
	}
	if len(p.Copies) > 0 {
		kinds = append(kinds, api.EventAgentsCloned)
	} else if presence.RestartsInALoop(p) {
		kinds = append(kinds, api.EventAgentsRestarting)
	}
	for _, installed := range p.Installed {
		if withdrawn, returns := st.IsRolledBack(p.AgentID, installed); withdrawn {
			return append(kinds, api.EventAgentsWithdrawn), returns
		}
	}
	return kinds, false
}

// observations has the observation of each node that has answered, by node ID.
type observations map[string]Observation

// gather returns the observations of all nodes.
func (ev *Events) gather(ctx context.Context, others *nodes.Watched[Observation]) observations {
	all := observations{ev.cfg.Replica.ID: ev.observation()}
	answers, _ := others.Answers(ctx)
	for _, a := range answers {
		all[a.ID] = a.Value
	}
	return all
}

// union returns the union of the sets that of picks from each node's observation.
func (all observations) union(of func(*Observation) *roaring.Bitmap) *roaring.Bitmap {
	sum := roaring.New()
	for _, o := range all {
		sum.Or(of(&o))
	}
	return sum
}

// clonesAcross returns the agents whose identity is used by several processes that poll different nodes.
func (ev *Events) clonesAcross(ctx context.Context, all observations) *roaring.Bitmap {
	once, twice := roaring.New(), roaring.New()
	for _, o := range all {
		here := decode(o.Punctual)
		twice.Or(roaring.And(once, here))
		once.Or(here)
	}
	st := ev.cfg.Replica.State()
	var cloned []string
	for id, p := range ev.cfg.Presence.Everywhere(ctx, presence.Query{Agents: agentIDs(st, twice, maxCompared)}) {
		if len(p.Copies) > 0 {
			cloned = append(cloned, id)
		}
	}
	return decode(encode(st, cloned))
}
