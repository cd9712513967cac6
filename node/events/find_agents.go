package events

import (
	"maps"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/presence"
)

// AgentKinds lists the kinds of events that are derived from the polls of agents.
var AgentKinds = []api.EventKind{
	api.EventRegionSilent, api.EventAgentsSilent, api.EventAgentsDegraded, api.EventAgentsRestarting, api.EventAgentsCloned, api.EventAgentsWithdrawn,
	api.EventAgentsHeld, api.EventAgentsDamaged, api.EventAgentsOutdated,
}

// minOutage is the minimum number of silent agents for a mostly silent region to count as an outage.
const minOutage = 5

// agentWatch finds the agents that have a problem.
type agentWatch struct {
	overdue, withdrawn, held stopwatch
	cutOff                   regionWatch
	probation                probation
}

// find returns one finding for each region and problem. cloned holds the clones that no single node
// can notice.
func (w *agentWatch) find(st *state.Machine, seen observations, cloned *roaring.Bitmap, now time.Time) []state.Finding {
	recorded := recordedAgents(st)
	absent := roaring.AndNot(st.EnrolledAgents(), seen.union(func(o *Observation) *roaring.Bitmap { return decode(o.Punctual) }))
	// Trust the node that an agent currently polls. An absent agent keeps the problems that it had.
	with := func(kind api.EventKind) *roaring.Bitmap {
		return roaring.Or(roaring.And(recorded[kind], absent), seen.union(func(o *Observation) *roaring.Bitmap {
			return roaring.And(decode(o.Problems[kind]), roaring.Or(decode(o.Punctual), absent))
		}))
	}
	withdrawn, returning := with(api.EventAgentsWithdrawn), seen.union(func(o *Observation) *roaring.Bitmap { return decode(o.Returning) })
	withdrawn.And(roaring.Or(recorded[api.EventAgentsWithdrawn], w.withdrawn.exceeded(st, roaring.AndNot(withdrawn, returning), now, twoPolls)))
	if w.overdue == nil { // a new leader does not restart the timers of agents that are already silent
		w.overdue.keep(recorded[api.EventAgentsSilent], time.Time{})
	}
	cuts, behind := w.cutOff.find(st, seen, absent, recorded[api.EventAgentsSilent], now)
	silent := w.overdue.exceeded(st, roaring.AndNot(absent, behind), now, silentAfter)
	// A silent agent gets no second event, but its silence does not end one either.
	lasting := func(kind api.EventKind) *roaring.Bitmap {
		affected := roaring.Or(with(kind), w.probation.find(st, seen, kind, recorded[kind], now))
		return roaring.AndNot(affected, roaring.AndNot(silent, recorded[kind]))
	}
	held := lasting(api.EventAgentsHeld)
	held.And(roaring.Or(recorded[api.EventAgentsHeld], w.held.exceeded(st, held, now, func(api.Settings) time.Duration { return patience(st) })))
	// The poll from before an update stays at a node that the agent has left, so only punctual polls count.
	outdated := roaring.Or(roaring.And(recorded[api.EventAgentsOutdated], absent), seen.union(func(o *Observation) *roaring.Bitmap {
		return roaring.And(decode(o.Problems[api.EventAgentsOutdated]), decode(o.Punctual))
	}))
	outdated.And(st.EnrolledAgents())

	regions := st.EnrolledByRegion()
	return slices.Concat(
		cuts, // an outage of the same region has the same key, and the first finding counts
		outages(st, regions, silent),
		byRegion(regions, api.EventAgentsSilent, silent),
		byRegion(regions, api.EventAgentsDegraded, with(api.EventAgentsDegraded)),
		byRegion(regions, api.EventAgentsRestarting, lasting(api.EventAgentsRestarting)),
		byRegion(regions, api.EventAgentsCloned, roaring.Or(lasting(api.EventAgentsCloned), cloned)),
		byRegion(regions, api.EventAgentsWithdrawn, withdrawn),
		byRegion(regions, api.EventAgentsHeld, held),
		byRegion(regions, api.EventAgentsDamaged, lasting(api.EventAgentsDamaged)),
		ofFleet(api.EventAgentsOutdated, outdated),
	)
}

// ofFleet returns one finding for all regions, if there are agents.
func ofFleet(kind api.EventKind, agents *roaring.Bitmap) []state.Finding {
	if agents.IsEmpty() {
		return nil
	}
	return []state.Finding{about(finding(kind, "fleet", api.SeverityWarning), agents)}
}

// recordedAgents returns the agents of the unresolved events, for each of AgentKinds.
func recordedAgents(st *state.Machine) map[api.EventKind]*roaring.Bitmap {
	out := map[api.EventKind]*roaring.Bitmap{}
	for _, kind := range AgentKinds {
		out[kind] = roaring.New()
	}
	for _, e := range st.UnresolvedEvents() {
		if set, ok := out[e.Kind]; ok {
			set.Or(decode(e.Agents))
		}
	}
	return out
}

// exceeded returns the agents that have been in set for longer than their settings allow.
func (s *stopwatch) exceeded(st *state.Machine, set *roaring.Bitmap, now time.Time, limit func(api.Settings) time.Duration) *roaring.Bitmap {
	s.keep(set, now)
	out := roaring.New()
	for ordinal, a := range st.AgentsOf(set) {
		if now.Sub((*s)[ordinal]) >= limit(st.SettingsFor(a.Target())) {
			out.Add(ordinal)
		}
	}
	return out
}

// twoPolls returns enough time for an agent to poll a node that has restarted, or to find another node.
func twoPolls(s api.Settings) time.Duration {
	return 2*s.Duration(api.SettingPollIdle) + presence.PollGrace
}

func silentAfter(s api.Settings) time.Duration {
	return max(twoPolls(s), s.Duration(api.SettingSilentAfter))
}

func byRegion(regions map[string]*roaring.Bitmap, kind api.EventKind, agents *roaring.Bitmap) []state.Finding {
	var out []state.Finding
	for _, region := range slices.Sorted(maps.Keys(regions)) {
		if here := roaring.And(agents, regions[region]); !here.IsEmpty() {
			out = append(out, about(finding(kind, region, api.SeverityWarning), here))
		}
	}
	return out
}

// outages finds the regions in which more than half of the agents are silent. An outage ends
// once at most a quarter are silent, so that a single agent cannot make the event flap.
func outages(st *state.Machine, regions map[string]*roaring.Bitmap, silent *roaring.Bitmap) []state.Finding {
	var out []state.Finding
	for region, agents := range regions {
		f := about(finding(api.EventRegionSilent, region, api.SeverityCritical), roaring.And(silent, agents))
		f.Of = int(agents.GetCardinality())
		if f.Count >= minOutage && 2*f.Count > f.Of || 4*f.Count > f.Of && IsUnresolved(st, f.Kind, region) {
			out = append(out, f)
		}
	}
	return out
}

// findOverdue finds the machines that have lacked a security update for too long. See Events.Lacking.
func findOverdue(st *state.Machine, lacking map[string]time.Time, now time.Time) []state.Finding {
	limit := now.Add(-st.Settings().Duration(api.SettingSecurityAfter))
	var ids []string
	oldest := map[string]time.Time{} // by region
	for id, since := range lacking {
		a, ok := st.Agent(id)
		if !ok || !a.RevokedAt.IsZero() || !since.Before(limit) {
			continue
		}
		ids = append(ids, id)
		if first, ok := oldest[a.Region]; !ok || since.Before(first) {
			oldest[a.Region] = since
		}
	}
	found := byRegion(st.EnrolledByRegion(), api.EventSecurityOverdue, decode(encode(st, ids)))
	for i := range found {
		found[i].Time = oldest[found[i].Subject]
	}
	return found
}

// findBlind finds the machines that cannot see all of their security updates, by region and cause. A missing or old
// scan counts only where the machine should scan by itself.
func findBlind(st *state.Machine, now time.Time) (all []state.Finding) {
	causes := map[string]api.CaveatCause{}
	st.EachScan(func(id string, inv *api.Inventory, patches []*state.Patch) {
		causes[id] = blindCause(st, id, inv, patches, now)
	})
	var unscanned []*api.Agent
	ids := map[api.CaveatCause][]string{}
	for _, a := range st.AgentsOf(st.Selected(api.Selector{All: true})) {
		switch cause, scanned := causes[a.ID]; {
		case cause == api.CaveatNoScan || (!scanned && now.Sub(a.EnrolledAt) > api.EvidenceLife):
			unscanned = append(unscanned, a)
		case cause != "":
			ids[cause] = append(ids[cause], a.ID)
		}
	}
	for _, a := range unscanned {
		if every := st.SettingsFor(a.Target()).Duration(api.SettingAgentScan); every > 0 && every < api.EvidenceLife {
			ids[api.CaveatNoScan] = append(ids[api.CaveatNoScan], a.ID)
		}
	}
	for _, cause := range slices.Sorted(maps.Keys(ids)) {
		for _, f := range byRegion(st.EnrolledByRegion(), api.EventSecurityUnknown, decode(encode(st, ids[cause]))) {
			f.Subject += "/" + string(cause)
			all = append(all, f)
		}
	}
	return all
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }
