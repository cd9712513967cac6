package state

import (
	"slices"
	"strings"
	"time"

	"redflag/api"
)

// endedServices is the key of the event that lists the services that reboots have ended. The command's report opens
// the event, so it is in the feed before that report can open the next wave. There is one such event for the whole
// fleet, because an entry can add only one event to the feed, but can carry the reports of many machines.
var endedServices = EventKey{Kind: api.EventServicesEnded, Subject: "fleet"}

// noteEndedServices adds a machine to the event (an alert) about services that stopped running because of a reboot.
// names lists those services. The event's Part field holds as many of the names as fit, separated by spaces.
func (t *tx) noteEndedServices(ordinal uint32, names []string) {
	if len(names) == 0 {
		return
	}
	e, found := loadEvent(t.get, endedServices.key())
	isOpen := found && e.ResolvedAt.IsZero()
	f := Finding{EventKey: endedServices, Severity: api.SeverityWarning}
	if isOpen {
		f = e.Finding
	}
	agents, err := DecodeAgents(f.Agents)
	t.fail(err)
	if err != nil {
		return
	}
	agents.Add(ordinal)
	f.Agents, err = encodeBitmap(agents)
	t.fail(err)
	f.Count = int(agents.GetCardinality())
	f.Part = appendNewNames(f.Part, names)
	isNews := f.Part != e.Part || !e.AcknowledgedAt.IsZero()
	e.Finding = f
	switch {
	case !isOpen:
		_ = t.openEvent(&f) // fails only if too many events are open; the command's log still has the names
	case isNews:
		e.Known = e.Agents
		e.AcknowledgedAt = time.Time{}
		e.AcknowledgedBy = ""
		t.announceEvent(&e)
	default:
		t.put(eventKey(e.Seq), e)
	}
}

// appendNewNames adds the missing names to a space-separated list, as long as the list fits into an event.
func appendNewNames(list string, names []string) string {
	for _, name := range names {
		if !slices.Contains(strings.Fields(list), name) && len(list)+1+len(name) <= maxEventValue {
			list = strings.TrimSpace(list + " " + name)
		}
	}
	return list
}
