// Package events tells operators what needs their attention. The leader compares the fleet with
// the events in the replicated state and records the differences; every node lists the events, in
// words, as JSON and as an Atom feed.
//
// It must never send an event anywhere (readers pull them, see package notify), never store a
// sentence, and never make one event for each agent.
package events
