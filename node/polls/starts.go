package polls

import (
	"slices"
	"sync"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/backoff"
	"redflag/internal/waits"
)

const (
	// leastStarts is the number of agents per second that get their commands no matter how busy the node
	// is. Small fleets therefore never wait, and every rollout finishes.
	leastStarts = 100
	// urgentPressure is the highest pressure at which urgent commands start. For other commands it is 1, and
	// startPressure for the processors: most of the work for a command comes seconds after its start, and a
	// garbage collection can come on top.
	urgentPressure = 4
	startPressure  = 0.3
	// Once a node has been busy, it spaces the starts evenly until the rush ends: by the time that it notices too
	// many, their work is in the queue. While it is not busy, it starts startGrowth times as many as lately, and at
	// least pacedStarts per second. Starts may be startBurst ahead of that pace.
	startGrowth = 1.5
	pacedStarts = 3 * leastStarts
	startBurst  = 50 * time.Millisecond
	// smallRollout is the largest number of agents for which a rollout counts as urgent.
	smallRollout = 1000
	// startCost is the cost of starting a command, including its reports, measured in polls with a handshake.
	startCost = 2.5
	// crowdedLoad is the load, in percent, above which idle agents stay away while others wait for
	// their turns. Polls of idle agents would leave too little capacity for the rollout.
	crowdedLoad = 60
	// longestLine is the longest wait for a turn, in poll intervals.
	longestLine = 2
	// rushGap is how long the number of starts must stay low before a rush ends.
	rushGap = 10 * time.Second
)

// holdBack removes the commands that must wait because the node is busy, and returns why they wait.
// A command causes two more polls and three records in the log, so starting a command is the only piece of
// work that a node can put off without refusing a poll.
func (pl *Polls) holdBack(due []api.Command, now time.Time) ([]api.Command, []api.Waiting) {
	if len(due) == 0 {
		return nil, nil
	}
	pressure := pl.pressure()
	if pl.starts.admit(pressure >= 1 || pl.gauge.pressure() >= startPressure, now) {
		return due, nil
	}
	// An urgent command overtakes those of other agents. This agent's earlier commands are sent with it, because
	// their order matters.
	sent := 0
	for i := range due {
		if due[i].State == api.StateLeased || pressure < urgentPressure && pl.overtakes(&due[i]) {
			sent = i + 1
		}
	}
	var waiting []api.Waiting
	for _, c := range due[sent:] {
		waiting = append(waiting, waits.Of(c.ID, waits.For(waits.Busy)))
	}
	return due[:sent], waiting
}

// delays says why the commands of an agent wait.
type delays struct {
	heldBack int // how many wait only because the node is busy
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
	usual, budget := pl.pace.usual(seen.AgentID, idle), pl.budget()
	seen.NextPoll = pl.pace.next(seen.AgentID, settings, budget, seen.Activity, sent, w.anyTime(), seen.LastPoll)
	for _, open := range w.timed {
		next := time.Duration(seen.NextPoll)
		seen.NextPoll = api.Duration(min(next, backoff.Until(seen.LastPoll, next, open)+pl.pace.spread(settings, budget)))
	}
	switch {
	case sent:
	case w.heldBack > 0:
		if wait, ok := pl.starts.place(usual, pl.spareRate(budget)/startCost, seen.LastPoll); ok {
			seen.NextPoll = api.Duration(wait)
		}
	case seen.Activity == api.ActivityIdle && len(seen.Waiting) == 0 && pl.pace.load(budget) > crowdedLoad:
		seen.NextPoll += api.Duration(min(pl.starts.line(seen.LastPoll), longestLine*idle))
	}
	resp.NextPoll, resp.StartSpread = seen.NextPoll, pl.pace.startSpread(idle)
}

// spareRate returns the number of polls per second that a busy node has left for turns: its current rate,
// minus the polls that arrive anyway.
func (pl *Polls) spareRate(budget int) float64 {
	load := pl.pace.load(budget)
	if load > crowdedLoad {
		return pl.gauge.rate() // idle agents stay away
	}
	return pl.gauge.rate() - float64(load*budget)/100
}

// pressure says how busy the scarcest resource is: the processors, the replicated log or the setting
// poll.budget. At 1 or more, work queues up.
func (pl *Polls) pressure() float64 {
	log := float64(pl.replica.Cluster.QueueDepth()) / state.MaxBatchRecords
	return max(pl.gauge.pressure(), log, pl.pace.pressure(pl.replica.PollBudget()))
}

// overtakes reports whether a command passes those of large rollouts.
func (pl *Polls) overtakes(c *api.Command) bool {
	return c.Kind == api.KindRollback || pl.replica.State().RolloutSize(c.RolloutID) <= smallRollout
}

// starts counts the agents that get commands, and gives a turn to those that have to wait. The zero
// value is ready, and safe for concurrent use.
type starts struct {
	mu       sync.Mutex
	second   time.Time // start of the second that asked and admitted cover
	asked    int
	admitted int
	rate     float64 // moving average of admitted

	// A rush is a period in which more than leastStarts agents per second have commands due.
	rushBegan, rushSeen time.Time
	lastTurn            time.Time
	paced               bool      // the node has been busy in this rush
	nextStart           time.Time // at the even pace
}

// admit reports whether an agent gets its commands now.
func (s *starts) admit(busy bool, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if span := now.Sub(s.second); span >= time.Second {
		s.rate += (float64(s.admitted)/span.Seconds() - s.rate) / sampleWeight
		if s.second, s.asked, s.admitted = now, 0, 0; span > rushGap {
			s.rate = 0
		}
	}
	rushes := now.Sub(s.rushSeen) <= rushGap
	s.paced = s.paced && rushes
	refused := s.paced && !s.inPaceLocked(busy, now) || !s.paced && busy && s.admitted >= leastStarts
	if s.asked++; s.asked > leastStarts {
		if !rushes {
			s.rushBegan = now
		}
		s.rushSeen = now
	}
	if refused && !s.paced {
		s.paced, s.nextStart = true, s.second.Add(time.Second) // this second has had its leastStarts
	}
	if refused {
		return false
	}
	s.admitted++
	return true
}

// inPaceLocked reports whether a start keeps to the even pace, and counts it if it does.
func (s *starts) inPaceLocked(busy bool, now time.Time) bool {
	if s.nextStart.Sub(now) > startBurst {
		return false
	}
	perSecond := max(pacedStarts, startGrowth*s.rate)
	if busy {
		perSecond = leastStarts
	}
	if s.nextStart.Before(now) {
		s.nextStart = now
	}
	s.nextStart = s.nextStart.Add(time.Second / time.Duration(perSecond))
	return true
}

// place returns when an agent that was not admitted should poll again, or false if the line is too long. For
// one poll interval after a rush begins, the node is busy with agents that poll anyway. Turns start
// after that interval, at a rate of perSecond, or at that of the last starts if it is higher.
func (s *starts) place(interval time.Duration, perSecond float64, now time.Time) (time.Duration, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	gap := time.Second / time.Duration(max(perSecond, s.rate, leastStarts))
	wait := max(time.Second, s.rushBegan.Add(interval).Sub(now), s.lastTurn.Add(gap).Sub(now))
	if wait > longestLine*interval {
		return 0, false
	}
	s.lastTurn = now.Add(wait)
	return wait, true
}

// line returns the time until the last turn.
func (s *starts) line(now time.Time) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return max(0, s.lastTurn.Sub(now))
}
