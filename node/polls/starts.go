package polls

import (
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/backoff"
	"redflag/internal/wire/waits"
)

const (
	// smallRollout is the largest number of agents for which a rollout counts as urgent.
	smallRollout = 1000
	// longestLine is the longest time for which an agent is sent away, in poll intervals.
	longestLine = 2
)

// holdBack removes the commands that must wait because the node is busy, and returns why they wait. An agent with an
// urgent one does not join the line, but tries again with its next poll.
// A command causes a handshake, more polls and three records in the log, so starting a command is the only piece of
// work that a node can put off without refusing a poll.
func (pl *Polls) holdBack(due []api.Command, now time.Time) (sent []api.Command, waiting []api.Waiting, inLine bool) {
	if len(due) == 0 {
		return nil, nil, false
	}
	// An urgent command overtakes those of other agents. This agent's earlier commands are sent with it, because
	// their order matters.
	started, urgent := 0, 0
	for i := range due {
		if due[i].State == api.StateLeased { // its answer was lost
			started = i + 1
		} else if pl.overtakes(&due[i]) {
			urgent = i + 1
		}
	}
	if started == len(due) || pl.starts.admit(pl.pressure(), urgent > started, now) {
		return due, nil, false
	}
	for _, c := range due[started:] {
		waiting = append(waiting, waits.Of(c.ID, waits.For(waits.Busy)))
	}
	return due[:started], waiting, urgent <= started
}

// delays says why the commands of an agent wait.
type delays struct {
	inLine   bool // they wait because the node is busy, and none is urgent
	waiting  []api.Waiting
	timed    openings
	turnSoon bool // one waits for a machine of its site to finish
}

// anyTime reports whether a wait can end at any time, as that for a wave or for a gate can while the windows are open.
func (w delays) anyTime() bool {
	return w.turnSoon || slices.ContainsFunc(w.waiting, func(c api.Waiting) bool { return w.timed[c.CommandID] == nil })
}

// schedule tells the agent when to poll next.
func (pl *Polls) schedule(seen *api.Presence, settings api.Settings, w delays, resp *api.PollResponse) {
	idle, sent := settings.Duration(api.SettingPollIdle), len(resp.Commands) > 0
	budget := pl.budget()
	usual := pl.pace.usual(seen.AgentID, idle, budget)
	seen.NextPoll = pl.pace.next(seen.AgentID, settings, budget, seen.Activity, sent, w.anyTime(), seen.LastPoll)
	for _, open := range w.timed {
		next := time.Duration(seen.NextPoll)
		seen.NextPoll = api.Duration(min(next, backoff.Until(seen.LastPoll, next, open)+pl.pace.spread(settings, budget)))
	}
	switch now := time.Now(); {
	case sent:
	case w.inLine:
		seen.NextPoll = pl.pace.sendAway(seen.AgentID, pl.starts.book(usual, now), now)
	case seen.Activity == api.ActivityIdle && len(seen.Waiting) == 0 && len(seen.Progress) == 0:
		if longer := min(pl.starts.idlePause(pl.pace.rate(), now), longestLine*idle); longer > 0 {
			seen.NextPoll = pl.pace.sendAway(seen.AgentID, time.Duration(seen.NextPoll)+longer, now)
		}
	}
	resp.NextPoll, resp.StartSpread = seen.NextPoll, pl.pace.startSpread(idle)
}

// pressure says how busy the scarcest resource is: the processors, the replicated log or the setting
// poll.budget. At 1 or more, work queues up.
func (pl *Polls) pressure() float64 {
	log := float64(pl.replica.Cluster.QueueDepth()) / state.MaxBatchRecords
	return max(pl.gauge.pressure(), log, pl.pace.pressure(pl.replica.PollBudget()))
}

// overtakes reports whether a command passes those of large rollouts.
func (pl *Polls) overtakes(c *api.Command) bool {
	return c.Kind == api.KindRollback || pl.isSmall(c.RolloutID)
}

func (pl *Polls) isSmall(rollout string) bool {
	return pl.replica.State().RolloutSize(rollout) <= smallRollout
}
