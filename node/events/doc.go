// Package events tells operators what needs their attention. The leader compares the fleet with
// the events in the replicated state and records the differences. Every node lists the events, with
// readable text, as JSON and as an Atom feed.
//
// It must never send an event anywhere (readers pull them, see package notify), never store a
// sentence, and never create one event per agent.
package events
