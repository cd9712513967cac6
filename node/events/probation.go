package events

import (
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
)

// provedAfter has the problems that an agent or a node forgets when it restarts. Only a process that has polled one
// node for this long shows that the problem has gone.
var provedAfter = map[api.EventKind]time.Duration{
	api.EventAgentsRestarting: 10 * time.Minute,
	api.EventAgentsCloned:     10 * time.Minute,
	api.EventAgentsDamaged:    maxProbation,
}

// maxProbation is the time without a problem that clears a machine which is never on for long.
const maxProbation = 24 * time.Hour

// unprovedAgents returns Observation.Unproved.
func unprovedAgents(st *state.Machine, polls []*api.Presence) map[api.EventKind][]byte {
	out := map[api.EventKind][]byte{}
	for kind, enough := range provedAfter {
		if len(Unchanged(st, kind)) == 0 {
			continue
		}
		var ids []string
		for _, p := range polls {
			if len(p.Copies) == 0 && p.LastPoll.Sub(p.Process.Since) < enough { // clones take turns, and always look new
				ids = append(ids, p.AgentID)
			}
		}
		out[kind] = encode(st, ids)
	}
	return out
}

// probation holds, for each kind, since when no node has reported the problem of an event's agents.
type probation map[api.EventKind]stopwatch

// find returns those of the recorded agents whose problem may only have been forgotten.
func (p *probation) find(st *state.Machine, seen observations, kind api.EventKind, recorded *roaring.Bitmap, now time.Time) *roaring.Bitmap {
	if *p == nil {
		*p = probation{}
	}
	reported := seen.union(func(o *Observation) *roaring.Bitmap { return roaring.And(decode(o.Problems[kind]), decode(o.Punctual)) })
	unproved := seen.union(func(o *Observation) *roaring.Bitmap { return roaring.And(decode(o.Unproved[kind]), decode(o.Punctual)) })
	quiet := (*p)[kind]
	cleared := quiet.exceeded(st, roaring.AndNot(recorded, reported), now, func(api.Settings) time.Duration { return maxProbation })
	(*p)[kind] = quiet
	return roaring.AndNot(roaring.And(recorded, unproved), cleared)
}
