package notify

import (
	"slices"
	"time"

	"redflag/api"
)

// A person gets one mail for an incident, although its events open one after the other. An event that adds nothing to
// a mail that was sent is not delivered yet, and so each poll finds it again. It goes with the next mail about its
// incident, or as soon as no delivered event stands for it any more. Programs get each event at once.

// gatherPolls is the number of polls for which a running notifier keeps a mail back, unless that has a new critical event.
const gatherPolls = 2

// longestGathering limits that wait. Polls that are further apart find an incident at once anyway.
const longestGathering = 2 * time.Minute

// sameMoment is how long after an event a further one can be part of the same news.
const sameMoment = 5 * time.Minute

// followers are the kinds of event that only follow from the stop of a rollout, if they are in its incident.
var followers = []api.EventKind{api.EventUpdatesBlocked, api.EventPolicyFailed}

// harms has the kinds of event that can mean a damaged machine, each with the only kinds that may stand for it.
var harms = map[api.EventKind][]api.EventKind{
	api.EventRolloutHarmed:    nil,
	api.EventRolloutHalted:    {api.EventRolloutHarmed},
	api.EventAgentsRestarting: {api.EventRolloutHarmed},
	api.EventAgentsSilent:     {api.EventRolloutHarmed, api.EventRegionSilent},
}

// gathers reports whether news should wait for the next poll, which may find the rest of their incident.
func (r *relay) gathers(news []api.FleetEvent) bool {
	_, isMail := r.to.(*Mail)
	isUrgent := func(e api.FleetEvent) bool {
		return e.Seq > r.record.Seq && e.State == api.EventOpen && e.Severity == api.SeverityCritical
	}
	hasWaited := r.hasPartner() && r.cfg.Standby
	if !isMail || hasWaited || !r.pollsAgain || len(news) == 0 || slices.ContainsFunc(news, isUrgent) {
		return false
	}
	r.gathered++
	return r.gathered <= gatherPolls
}

// byIncident returns what the destination gets now, if events are due. unresolved has the cluster's events.
func (r *relay) byIncident(due, unresolved []api.FleetEvent) []api.FleetEvent {
	if _, isMail := r.to.(*Mail); !isMail {
		return due
	}
	var out []api.FleetEvent
	included := map[string]bool{}                          // by event
	mailed, ending := map[string]bool{}, map[string]bool{} // by incident
	for _, e := range due {
		if told, ok := r.record.Unresolved[keyOf(&e)]; ok && e.State == api.EventResolved {
			e.Incident = told.Incident // the node no longer knows which other event had explained it
			e.Secondary = told.Secondary
		}
		if !r.isCovered(&e, unresolved) {
			out = append(out, e)
			included[keyOf(&e)] = true
			mailed[e.Incident] = true
			ending[e.Incident] = ending[e.Incident] || e.State == api.EventResolved
		}
	}
	for _, e := range slices.Concat(due, unresolved) {
		if e.Incident == "" || included[keyOf(&e)] || r.unwanted(e) || r.record.isRefused(e) {
			continue
		}
		// A resolution alone would read as the end of the incident, so its mail repeats what is left.
		if ending[e.Incident] || (mailed[e.Incident] && r.isUntold(&e)) {
			out = append(out, e)
			included[keyOf(&e)] = true
		}
	}
	return out
}

// isUntold reports whether the destination has neither received nor refused an event.
func (r *relay) isUntold(e *api.FleetEvent) bool {
	_, delivered := r.record.Unresolved[keyOf(e)]
	return !delivered && !r.record.isRefused(*e)
}

// isCovered reports whether a delivered event of the same incident stands for a new one.
func (r *relay) isCovered(e *api.FleetEvent, unresolved []api.FleetEvent) bool {
	if e.Incident == "" || e.State == api.EventResolved || !r.isUntold(e) {
		return false
	}
	isAboutNoMachine := len(e.Agents) == 0 // so nothing shows that it is the same trouble
	if isAboutNoMachine && e.Severity == api.SeverityCritical && !slices.Contains(followers, e.Kind) {
		return false
	}
	return slices.ContainsFunc(unresolved, func(other api.FleetEvent) bool {
		_, delivered := r.record.Unresolved[keyOf(&other)]
		return delivered && standsFor(&other, e)
	})
}

// standsFor reports whether the mail about an event makes one about a later event needless.
func standsFor(mailed, later *api.FleetEvent) bool {
	kinds, isHarm := harms[later.Kind]
	switch {
	case mailed.Incident != later.Incident, mailed.State != api.EventOpen:
		return false
	case later.ChangedAt.Sub(mailed.OpenedAt) > sameMoment, later.Severity.Rank() > mailed.Severity.Rank():
		return false
	case isHarm && !slices.Contains(kinds, mailed.Kind):
		return false
	}
	isNew := func(id string) bool { return !slices.Contains(mailed.Agents, id) }
	return later.Count <= mailed.Count && !slices.ContainsFunc(later.Agents, isNew)
}
