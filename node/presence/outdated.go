package presence

import (
	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
)

// Outdated returns the agents that get only their update, as the leader has last recorded them. That includes those that
// are offline.
func Outdated(st *state.Machine) *roaring.Bitmap {
	for _, e := range st.UnresolvedEvents() {
		if e.Kind != api.EventAgentsOutdated {
			continue
		}
		if agents, err := state.DecodeAgents(e.Agents); err == nil {
			return agents
		}
	}
	return roaring.New()
}
