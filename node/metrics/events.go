package metrics

import "redflag/api"

var (
	descEvents      = desc("events", "Unresolved events, by kind and state: open or acknowledged. The same on every node.", "kind", "state")
	descEventAgents = desc("event_agents", "Agents that unresolved events affect, by kind and state of the event.", "kind", "state")
)

func (c stateCollector) collectEvents(g gauges) {
	unresolved := c.Replica.State().UnresolvedEvents()
	for _, kind := range api.EventKinds {
		for _, state := range []api.EventState{api.EventOpen, api.EventAcknowledged} {
			events, agents := 0, 0
			for _, e := range unresolved {
				if e.Kind == kind && e.State() == state {
					events, agents = events+1, agents+e.Count
				}
			}
			g.set(descEvents, float64(events), string(kind), string(state))
			g.set(descEventAgents, float64(agents), string(kind), string(state))
		}
	}
}
