package conditions

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/wire/failures"
)

// commandPage is the number of commands that are read at a time.
const commandPage = 1000

// setback is a change that has left a machine damaged.
type setback struct {
	command  *api.Command // nil if the history no longer has it
	artifact string
	since    time.Time
	what     string // words that follow the name of the change
}

// findSetbacks returns the setbacks by agent. A failure counts until the machine has undone the change or has finished
// a later one of the same artifact, whatever becomes of its rollout. A person can end that by resolving its event,
// unless the state knows that the machine is unhealthy.
func findSetbacks(st *state.Machine, failed []failedRollout) map[string]*setback {
	unhealthy := st.UnhealthyByArtifact()
	suspects := maps.Clone(unhealthy)
	byID := map[string]*failedRollout{}
	for i := range failed {
		r := &failed[i]
		byID[r.ID] = r
		suspects[r.Artifact] = roaring.Or(orNone(suspects[r.Artifact]), r.agents)
	}
	found := map[string]*setback{}
	for _, artifact := range slices.Sorted(maps.Keys(suspects)) {
		agents := roaring.And(suspects[artifact], st.EnrolledAgents())
		last := lastChanges(st, artifact, agents)
		for ordinal, a := range st.AgentsOf(agents) {
			c := last[a.ID]
			var s *setback
			if c != nil && byID[c.RolloutID] != nil {
				s = byID[c.RolloutID].setbackOf(st, c)
			}
			if s == nil && orNone(unhealthy[artifact]).Contains(ordinal) {
				s = unhealthySetback(c, artifact)
			}
			found[a.ID] = cmp.Or(s, found[a.ID])
		}
	}
	for i := range failed {
		failed[i].addLost(st, found)
	}
	return found
}

func orNone(set *roaring.Bitmap) *roaring.Bitmap {
	if set == nil {
		return roaring.New()
	}
	return set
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
			c := &page[i]
			if c.Artifact != artifact || !hasRun(c) {
				continue
			}
			if known := last[c.AgentID]; known == nil || c.EndedAt.After(known.EndedAt) {
				last[c.AgentID] = c
			}
		}
		after = page[len(page)-1].ID
	}
	return last
}

// canDamage reports whether a failure of a kind says something about the machine. That of a script does not.
func canDamage(kind api.Kind) bool { return kind.ChangesMachine() && kind != api.KindRunModule }

// hasRun reports whether a command has tried to change its machine.
func hasRun(c *api.Command) bool {
	return canDamage(c.Kind) && c.State.Terminal() && c.State != api.StateCancelled && c.State != api.StateTimedOut
}

func unhealthySetback(last *api.Command, artifact string) *setback {
	s := &setback{command: last, artifact: artifact, what: "has left a service or a check failing"}
	if last != nil {
		s.since = last.EndedAt
	}
	return s
}

// setbackOf returns what a command of the rollout has done to its machine, or nil if it has left no damage.
func (r *failedRollout) setbackOf(st *state.Machine, c *api.Command) *setback {
	s := &setback{command: c, artifact: r.Artifact, since: c.EndedAt}
	concern := r.concernOf(c.AgentID)
	switch {
	case failures.LeavesDamage(c):
		s.what = "has failed, and the machine is not repaired: " + failures.Gist(c.Failure.Message)
	case concern.Kind == api.ConcernUnwell && !failures.HasRecovered(concern.Problem):
		s.what = "has succeeded, and then the machine has failed a check: " + failures.Gist(concern.Problem)
		s.since = concern.Since
	default:
		return nil
	}
	if r.isDismissed(st, s.since) {
		return nil
	}
	return s
}

// addLost adds the machines that have not come back from their change. A rollout that has ended no longer follows them.
func (r *failedRollout) addLost(st *state.Machine, found map[string]*setback) {
	for _, concern := range r.Concerns {
		if concern.Kind != api.ConcernLost || r.IsOver() {
			continue
		}
		if c, ok := st.Command(api.CommandID(r.ID, concern.AgentID)); ok {
			found[concern.AgentID] = &setback{command: &c, artifact: r.Artifact, since: concern.Since, what: "has begun, and the machine has been silent since"}
		}
	}
}
