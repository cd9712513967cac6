package events

import (
	"cmp"
	"slices"
	"strings"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/wire/waits"
)

// One cause can open several events. They form an incident, of which a reader gets one mail and one line.

// leadOrder says which of equally urgent events stands for an incident. Other kinds come last.
var leadOrder = []api.EventKind{
	api.EventRolloutHalted, api.EventRolloutHarmed, api.EventRolloutFailed, api.EventRolloutFailing, api.EventUpdatesBlocked,
	api.EventRegionSilent, api.EventNodeLost, api.EventAgentsOutdated, api.EventAgentsDegraded, api.EventAgentsHeld, api.EventAllowanceWaiting, api.EventFileMissing,
}

// causes has, for the kind of a symptom, the kinds of event that explain it if they have all of its machines.
var causes = map[api.EventKind][]api.EventKind{
	api.EventAgentsSilent:     {api.EventRolloutHarmed},
	api.EventAgentsRestarting: {api.EventRolloutHarmed},
	api.EventSecurityUnknown:  {api.EventRolloutFailed},
	api.EventAgentsWithdrawn:  {api.EventRolloutFailed},
	api.EventRolloutWaiting:   {api.EventAgentsOutdated, api.EventAgentsDegraded, api.EventAgentsHeld, api.EventAllowanceWaiting},
}

// incidents assigns events to incidents, by the unresolved events that a reader sees.
type incidents struct {
	st     *state.Machine
	sees   sight
	byKind map[api.EventKind][]*state.Event
	leads  map[string]*state.Event // by incident
}

func newIncidents(st *state.Machine, unresolved []*state.Event, sees sight) *incidents {
	in := &incidents{st: st, sees: sees, byKind: map[api.EventKind][]*state.Event{}, leads: map[string]*state.Event{}}
	for _, e := range unresolved {
		in.byKind[e.Kind] = append(in.byKind[e.Kind], e)
	}
	for _, e := range unresolved {
		name := in.nameOf(e)
		if lead := in.leads[name]; lead == nil || leadsBefore(e, lead) {
			in.leads[name] = e
		}
	}
	return in
}

// mark sets the incident of shown, which describes e.
func (in *incidents) mark(shown *api.FleetEvent, e *state.Event) {
	shown.Incident = in.nameOf(e)
	if lead := in.leads[shown.Incident]; lead != nil {
		shown.Secondary = lead.ID != e.ID
	}
}

func leadsBefore(a, b *state.Event) bool {
	return cmp.Or(urgency(b)-urgency(a), leadRank(a)-leadRank(b), cmp.Compare(a.ID, b.ID)) < 0
}

func urgency(e *state.Event) int {
	return (&api.FleetEvent{State: e.State(), Severity: e.Severity}).Urgency()
}

func leadRank(e *state.Event) int {
	if i := slices.Index(leadOrder, e.Kind); i >= 0 {
		return i
	}
	return len(leadOrder)
}

// nameOf returns the name of an event's incident.
func (in *incidents) nameOf(e *state.Event) string {
	if cause := in.causeOf(e); cause != nil {
		return in.nameOf(cause)
	}
	_, ofRollout := rolloutWords[e.Kind]
	switch {
	case e.Kind == api.EventRolloutFinished: // good news, which is part of no trouble
	case IsAboutMissedWindows(e): // the cause is the machine's schedule
	case ofRollout, e.Kind == api.EventUpdatesBlocked:
		return "rollout/" + origin(in.st, headOf(e), in.sees)
	case e.Kind == api.EventPolicyFailed && stoppedBy(e.Part) != "":
		return "rollout/" + origin(in.st, stoppedBy(e.Part), in.sees)
	case e.Kind == api.EventPolicyMissed:
		return "policy/" + headOf(e)
	case e.Kind == api.EventRegionSilent, e.Kind == api.EventAgentsSilent:
		return "silence/" + e.Subject
	case e.Kind == api.EventNodeLost, e.Kind == api.EventNodeUnhealthy:
		return "node/" + headOf(e)
	case e.Kind == api.EventAllowanceLow, e.Kind == api.EventAllowanceWaiting:
		return "allowance/" + e.Subject
	case isExpiry(e) && strings.HasPrefix(renewalAdvice(in.st, e.Subject), yearlyRenewal): // one command renews them all
		return "expiry"
	case isExpiry(e):
		return "expiry/" + e.Subject
	}
	return string(e.Kind) + "/" + e.Subject
}

// causeOf returns an unresolved event that explains e, or nil.
func (in *incidents) causeOf(e *state.Event) *state.Event {
	kinds := causes[e.Kind]
	switch {
	case e.Kind == api.EventNodeLost, e.Kind == api.EventNodeUnhealthy:
		node, _ := in.st.Node(headOf(e))
		return in.first(api.EventRegionSilent, func(outage *state.Event) bool { return outage.Subject == node.Region })
	case e.Kind == api.EventRolloutWaiting && e.Part == string(waits.Missing):
		return in.first(api.EventFileMissing, func(file *state.Event) bool { return file.Subject == e.Artifact+"/"+e.Version })
	case e.Kind == api.EventSecurityUnknown && strings.HasSuffix(e.Subject, "/"+string(api.CaveatNoScan)):
		kinds = []api.EventKind{api.EventAgentsOutdated}
	case e.Kind == api.EventSecurityUnknown && !strings.HasSuffix(e.Subject, "/"+string(api.CaveatScanFailed)):
		return nil
	case len(kinds) == 0, IsAboutMissedWindows(e):
		return nil
	}
	machines := decode(e.Agents)
	hasAll := func(other *state.Event) bool {
		return !machines.IsEmpty() && roaring.AndNot(machines, decode(other.Agents)).IsEmpty()
	}
	for _, kind := range kinds {
		if cause := in.first(kind, hasAll); cause != nil {
			return cause
		}
	}
	return nil
}

func (in *incidents) first(kind api.EventKind, fits func(*state.Event) bool) *state.Event {
	if i := slices.IndexFunc(in.byKind[kind], fits); i >= 0 {
		return in.byKind[kind][i]
	}
	return nil
}

// origin returns the rollout that a follow-up or a retry belongs to, as far as the reader sees, or else the rollout itself.
func origin(st *state.Machine, id string, sees sight) string {
	const longestChain = 100 // the ID of a deleted rollout can be used again, which could close a circle
	for range longestChain {
		r, _ := st.Rollout(id)
		parent := parentOf(&r)
		if parent == "" || !sees(parent) {
			break
		}
		id = parent
	}
	return id
}
