package polls

import (
	"context"
	"time"

	"redflag/api"
	"redflag/internal/backoff"
	"redflag/node/replica"
)

// Agents up to 1fa3513 do not know PollResponse.CutOff. They look for another node only after an error, and
// they poll five times a second for as long as they have more reports than fit into one poll.

const (
	// searchTime is the longest time that an agent waits for a node that does not answer, or after a failed poll.
	searchTime = time.Minute
	// reportPause is the minimum time between two answers to polls with reports. It is shorter than the
	// time that a node gives requests when it stops.
	reportPause = 4 * time.Second
)

// steerEarlierAgent makes an agent of an earlier version behave at a node that is cut off. It refuses the agent's
// first poll since then, so that the agent tries the other nodes. If none of them answers, the agent comes back.
func (pl *Polls) steerEarlierAgent(ctx context.Context, seen *api.Presence, req *api.PollRequest, nodes int) error {
	last := pl.presence.Last(seen.AgentID)
	if last == nil || seen.LastPoll.Sub(last.LastPoll) > pl.replica.Cluster.Stale()-replica.MaxStale {
		seen.NextPoll = api.Duration(time.Duration(nodes) * searchTime) // it is not silent meanwhile
		return pl.outOfDate()
	}
	if len(req.Reports) > 0 && seen.LastPoll.Sub(last.LastPoll) < time.Second {
		backoff.Sleep(ctx, reportPause)
		seen.LastPoll = time.Now().UTC()
	}
	return nil
}
