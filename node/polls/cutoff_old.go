package polls

import (
	"context"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/node/replica"
)

// Agents up to 1fa3513 do not know PollResponse.CutOff. They look for another node only after an error, and
// they poll five times a second for as long as they have more reports than fit into one poll.

const (
	// searchEvery is how often such an agent is sent to look for another node: this one may have been removed.
	searchEvery = time.Hour
	// searchTime is the longest time that an agent waits for a node that does not answer, or after a failed poll.
	searchTime = time.Minute
	// reportPause is the minimum time between two answers to polls with reports. It is shorter than the
	// time that a node gives requests when it stops.
	reportPause = 4 * time.Second
)

// steerEarlierAgent makes an agent of an earlier version behave at a node that is cut off. It returns an error if
// the agent should try the other nodes now. If none of them answers, the agent comes back.
func (pl *Polls) steerEarlierAgent(ctx context.Context, seen *api.Presence, req *api.PollRequest, nodes int) error {
	last := pl.presence.Last(seen.AgentID)
	if last == nil || mustSearch(last.LastPoll, seen.LastPoll, pl.replica.Cluster.Stale()) {
		seen.NextPoll = api.Duration(time.Duration(nodes) * searchTime) // it is not silent meanwhile
		return pl.outOfDate()
	}
	if len(req.Reports) > 0 && seen.LastPoll.Sub(last.LastPoll) < time.Second {
		backoff.Sleep(ctx, reportPause)
		seen.LastPoll = time.Now().UTC()
	}
	return nil
}

// mustSearch reports whether a poll is the agent's first since the node became stale, or in a period of searchEvery.
func mustSearch(last, now time.Time, stale time.Duration) bool {
	return now.Sub(last) > stale-replica.MaxStale || !last.Truncate(searchEvery).Equal(now.Truncate(searchEvery))
}
