package conditions

import (
	"maps"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/failures"
	"redflag/node/events"
)

// commandPage is the number of commands that are read at a time.
const commandPage = 1000

// setback is a change that has left a machine damaged.
type setback struct {
	command  *api.Command // nil if the history no longer has it
	artifact string
	since    time.Time
	what     string // words that follow the name of the change
	hasEvent bool
}

// findSetbacks returns the setbacks by agent. The state knows which machines are unhealthy. Other failures count while
// an event tells of them, unless the machine has undone the change or has finished a later one.
func findSetbacks(st *state.Machine, unresolved []eventWithAgents) map[string]*setback {
	unhealthy := st.UnhealthyByArtifact()
	failed := failedByArtifact(st, unresolved)
	artifacts := slices.Concat(slices.Collect(maps.Keys(unhealthy)), slices.Collect(maps.Keys(failed)))
	slices.Sort(artifacts)
	found := map[string]*setback{}
	for _, artifact := range slices.Compact(artifacts) {
		sick, told := orNone(unhealthy[artifact]), orNone(failed[artifact])
		suspects := roaring.And(roaring.Or(sick, told), st.Enrolled())
		last := lastChanges(st, artifact, suspects)
		for ordinal, a := range st.AgentsOf(suspects) {
			if s := setbackOf(last[a.ID], artifact, sick.Contains(ordinal)); s != nil {
				s.hasEvent = told.Contains(ordinal)
				found[a.ID] = s
			}
		}
	}
	addConcerns(st, unresolved, found)
	return found
}

func orNone(set *roaring.Bitmap) *roaring.Bitmap {
	if set == nil {
		return roaring.New()
	}
	return set
}

// failedByArtifact returns the machines of whose failures the events tell.
func failedByArtifact(st *state.Machine, unresolved []eventWithAgents) map[string]*roaring.Bitmap {
	all := map[string]*roaring.Bitmap{}
	for _, e := range unresolved {
		if !slices.Contains(events.FailureKinds, e.Kind) {
			continue
		}
		all[e.Artifact] = roaring.Or(orNone(all[e.Artifact]), e.agents)
		if !e.agents.IsEmpty() {
			continue
		}
		members, _, _ := st.FailedOf(e.Subject) // a rollout that is gone has none
		if agents, err := state.DecodeAgents(members); err == nil {
			all[e.Artifact].Or(agents)
		}
	}
	return all
}

// lastChanges returns the last change of an artifact that each of some agents has finished.
func lastChanges(st *state.Machine, artifact string, agents *roaring.Bitmap) map[string]*api.Command {
	last := map[string]*api.Command{}
	for after := ""; uint64(len(last)) < agents.GetCardinality(); {
		page := st.CommandsAmong(agents, api.CommandList{Artifact: artifact}, after, commandPage)
		if len(page) == 0 {
			break
		}
		for i := range page {
			if c := &page[i]; c.Artifact == artifact && hasRun(c) && last[c.AgentID] == nil {
				last[c.AgentID] = c
			}
		}
		after = page[len(page)-1].ID
	}
	return last
}

// hasRun reports whether a command has tried to change its machine. A failed script says nothing about the machine.
func hasRun(c *api.Command) bool {
	if !c.Kind.ChangesMachine() || c.Kind == api.KindRunModule {
		return false
	}
	return c.State.Terminal() && c.State != api.StateCancelled && c.State != api.StateTimedOut
}

// setbackOf returns what the last change has done to a machine, or nil if it has left no damage.
func setbackOf(c *api.Command, artifact string, unhealthy bool) *setback {
	s := &setback{command: c, artifact: artifact}
	if c != nil {
		s.since = c.EndedAt
	}
	switch {
	case c != nil && failures.LeavesDamage(c):
		s.what = "has failed, and the machine is not repaired: " + failures.Gist(c.Failure.Message)
	case unhealthy:
		s.what = "has left a service or a check failing"
	default:
		return nil
	}
	return s
}

// addConcerns adds the machines that are lost, and says what is wrong with those that have failed their soak.
func addConcerns(st *state.Machine, unresolved []eventWithAgents, found map[string]*setback) {
	for _, e := range unresolved {
		if e.Kind != api.EventRolloutHarmed {
			continue
		}
		r, _ := st.Rollout(e.Subject)
		for _, concern := range r.Concerns {
			c, ok := st.Command(api.CommandID(r.ID, concern.AgentID))
			s := &setback{command: &c, artifact: r.Artifact, since: concern.Since, hasEvent: true}
			switch {
			case !ok:
			case concern.Kind == api.ConcernLost:
				s.what = "has begun, and the machine has been silent since"
				found[concern.AgentID] = s
			case failures.HasRecovered(concern.Problem):
			case concern.Kind == api.ConcernUnwell && found[concern.AgentID] != nil:
				s.what = "has succeeded, and then the machine has failed a check: " + failures.Gist(concern.Problem)
				found[concern.AgentID] = s
			}
		}
	}
}
