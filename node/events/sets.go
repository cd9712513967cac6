package events

import (
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/consensus/state"
)

// decode decodes a set of agents. Malformed input, which only another node can send, yields an empty set.
func decode(b []byte) *roaring.Bitmap {
	set, err := state.DecodeAgents(b)
	if err != nil {
		return roaring.New()
	}
	return set
}

// encode returns the set of the agents with these IDs.
func encode(st *state.Machine, ids []string) []byte {
	b, _ := st.AgentSet(ids) // writing to memory does not fail
	return b
}

// about returns f with its affected agents set.
func about(f state.Finding, agents *roaring.Bitmap) state.Finding {
	f.Agents, _ = state.EncodeAgents(agents) // writing to memory does not fail
	f.Count = int(agents.GetCardinality())
	return f
}

// naming is about for the kinds whose Count says something else, which it keeps.
func naming(f state.Finding, agents *roaring.Bitmap) state.Finding {
	if !agents.IsEmpty() {
		f.Agents = about(f, agents).Agents
	}
	return f
}

// agentIDs returns the IDs of up to limit agents of a set.
func agentIDs(st *state.Machine, set *roaring.Bitmap, limit int) []string {
	var ids []string
	for _, a := range st.AgentsOf(set) {
		if len(ids) == limit {
			break
		}
		ids = append(ids, a.ID)
	}
	return ids
}

// stopwatch measures how long each agent has been in a set without interruption.
type stopwatch map[uint32]time.Time

// keep starts a timer for each new member of set, and forgets the agents that are not in set.
func (s *stopwatch) keep(set *roaring.Bitmap, now time.Time) {
	next := make(stopwatch, set.GetCardinality())
	set.Iterate(func(ordinal uint32) bool {
		since, ok := (*s)[ordinal]
		if !ok {
			since = now
		}
		next[ordinal] = since
		return true
	})
	*s = next
}
