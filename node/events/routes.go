package events

import (
	"redflag/api"
	"redflag/node/longpoll"
	"redflag/node/web"
)

// Routes returns the routes of this package.
func (ev *Events) Routes() []web.Route {
	return []web.Route{
		web.On("GET "+pathObservation, web.Nodes, longpoll.Changed(ev.lookPause, ev.MeshObservation)),
		{Pattern: "GET /v1/events", Caller: web.Operators, Sight: web.Scoped, Handler: ev.List, Doc: web.Doc{
			ID: "listEvents", Summary: "A page of events, the newest first. To follow them, send oldest=true, and the last seq as after.",
			Out: api.EventList{}, Query: web.Paged("state", "severity", "since", "oldest", "notifier", "computer", "partner", "standby", "mailed"),
		}},
		{Pattern: "GET /v1/events.atom", Caller: web.Operators, Sight: web.Scoped, Handler: ev.Feed, Basic: true, Doc: web.Doc{
			ID: "getEventFeed", Summary: "The newest events as an Atom feed. An API token can be sent as the password of basic authentication.",
			Media: mediaAtom, Query: []string{"limit", "state", "severity", "since"},
		}},
		{Pattern: "GET /v1/events/{id}", Caller: web.Operators, Sight: web.Scoped, Handler: ev.Show, Doc: web.Doc{
			ID: "getEvent", Summary: "One event, with up to 10,000 of its agents", Out: api.FleetEvent{},
		}},
		{Pattern: "POST /v1/events/{id}/acknowledge", Caller: web.Operators, Sight: web.Scoped, Handler: ev.Acknowledge, Doc: web.Doc{
			ID: "acknowledgeEvent", Summary: "Say that an operator knows of an event", Out: api.FleetEvent{},
		}},
		{Pattern: "POST /v1/events/{id}/resolve", Caller: web.Operators, Sight: web.Scoped, Handler: ev.Resolve, Doc: web.Doc{
			ID: "resolveEvent", Summary: "Close the event of a failed rollout, a restore, or a removed policy or notifier. Other events are resolved when their cause has gone.", Out: api.FleetEvent{},
		}},
	}
}
