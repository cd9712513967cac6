package state

import (
	"slices"
	"strings"
	"time"

	"redflag/api"
)

// endedServices is the key of the event about services that reboots have ended. The report of the command opens it, so
// it is in the feed before that report can open a wave. The fleet has only one, because the position of an event is
// the index of its entry, and one entry can have the reports of many machines.
var endedServices = EventKey{Kind: api.EventServicesEnded, Subject: "fleet"}

// noteEndedServices adds a machine and its services to the event. Part has as many of the names as fit, with spaces between them.
func (t *tx) noteEndedServices(ordinal uint32, names []string) {
	if len(names) == 0 {
		return
	}
	e, found := eventAt(t.get, endedServices.key())
	isOpen := found && e.ResolvedAt.IsZero()
	f := Finding{EventKey: endedServices, Severity: api.SeverityWarning}
	if isOpen {
		f = e.Finding
	}
	agents, err := DecodeAgents(f.Agents)
	if t.fail(err); err != nil {
		return
	}
	agents.Add(ordinal)
	f.Agents, err = encodeBitmap(agents)
	t.fail(err)
	f.Count = int(agents.GetCardinality())
	f.Part = withNames(f.Part, names)
	isNews := f.Part != e.Part || !e.AcknowledgedAt.IsZero()
	e.Finding = f
	switch {
	case !isOpen:
		_ = t.openEvent(&f) // with thousands of open events, the command still has the names
	case isNews:
		e.Known = e.Agents
		e.AcknowledgedAt, e.AcknowledgedBy = time.Time{}, ""
		t.announceEvent(&e)
	default:
		t.put(eventKey(e.Seq), e)
	}
}

// withNames adds the names that a list lacks, as far as an event has room for them.
func withNames(list string, names []string) string {
	for _, name := range names {
		if !slices.Contains(strings.Fields(list), name) && len(list)+1+len(name) <= maxEventValue {
			list = strings.TrimSpace(list + " " + name)
		}
	}
	return list
}
