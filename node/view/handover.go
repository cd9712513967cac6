package view

import (
	"maps"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
)

func (v *View) handovers() map[string]state.Handover {
	if v.handed == nil && !v.Whole() {
		v.handed = v.replica.State().Handovers(*v.scope)
	}
	return v.handed
}

// OwnedSince returns when the reader has got an agent from somebody else, or the zero time.
func (v *View) OwnedSince(agent string) time.Time { return v.handovers()[agent].At }

// machineLabels returns the labels that a machine itself has. It keeps those of its enrolment when it changes hands,
// so a new owner learns only which of them differ from the cluster's.
func (v *View) machineLabels(p *api.Presence) map[string]string {
	if v.OwnedSince(p.AgentID).IsZero() {
		return p.Machine.Labels
	}
	agent, _ := v.replica.State().Agent(p.AgentID)
	labels := maps.Clone(p.Machine.Labels)
	for key, value := range labels {
		if agent.Labels[key] != value {
			labels[key] = "(withheld)"
		}
	}
	return labels
}

// HidesCommand reports whether a command is that of another's agent, or of an earlier owner.
func (v *View) HidesCommand(c api.Command) bool {
	return !v.Has(c.AgentID) || v.Foreign(c.RolloutID) || v.endedEarlier(&c)
}

// endedEarlier reports whether a command was over when its agent became the reader's.
func (v *View) endedEarlier(c *api.Command) bool {
	since := v.OwnedSince(c.AgentID)
	return c.State.Terminal() && c.CreatedAt.Before(since) && !c.EndedAt.After(since)
}

// Among returns the reader's agents among some of a rollout that existed at a time, without those that went through it
// under an earlier owner. The view must not be whole.
func (v *View) Among(agents *roaring.Bitmap, rolloutID string, at time.Time) *roaring.Bitmap {
	own := roaring.And(agents, v.Agents())
	for id, h := range v.handovers() {
		if !h.At.After(at) || !own.Contains(h.Ordinal) {
			continue
		}
		if c, ok := v.replica.State().Command(api.CommandID(rolloutID, id)); !ok || v.endedEarlier(&c) {
			own.Remove(h.Ordinal)
		}
	}
	return own
}

// Owned reports whether a selector is only about the reader's agents, and already was at a time.
func (v *View) Owned(s api.Selector, at time.Time) bool { return v.Inside(s) && !v.inherited(s, at) }

// inherited reports whether a selector names an agent that has become the reader's since a time.
func (v *View) inherited(s api.Selector, since time.Time) bool {
	return !v.Whole() && !v.scope.Contains(s) && slices.ContainsFunc(s.Agents, func(id string) bool { return v.OwnedSince(id).After(since) })
}

// OfEarlierOwner reports whether a selector from a time fits only agents that have become the reader's since.
func (v *View) OfEarlierOwner(s api.Selector, at time.Time) bool {
	handed := v.handovers()
	if len(handed) == 0 || s.Contains(*v.scope) || v.scope.Contains(s) {
		return false
	}
	return !v.Any(func(a *api.Agent) bool { return s.Matches(a) && !handed[a.ID].At.After(at) })
}

// Foreign reports whether a rollout was made for others. The reader does not see it, even with one of its machines.
func (v *View) Foreign(rolloutID string) bool {
	return !v.Whole() && v.replica.State().IsRolloutOutsideScope(rolloutID, v.scope)
}

// Author returns the name of an operator, unless that operator may be another customer's.
func (v *View) Author(id string) string {
	if v.Whole() || id == "" {
		return id
	}
	op, known := v.replica.State().Operator(id)
	if known && (op.Scope == nil || v.Any(op.Scope.Matches)) {
		return id
	}
	return "an operator"
}
