package polls

import (
	"math"
	"math/rand/v2"
	"sync"
	"time"
)

// The pace of starts is the recent rate, times a factor that falls with the pressure. So it settles where that factor is
// 1, whatever a command costs and whoever else uses the machine.
const (
	// steadyPressure is where the factor is 1. At a pressure of 1 it is 0.
	steadyPressure = 1.0 / 3
	// startGrowth is the largest factor. With a larger one the node is saturated most of the time, and has no room for
	// a garbage collection.
	startGrowth = 1.1
	// leastStarts per second let every rollout end. Any node bears them.
	leastStarts = 5
	// startMemory is the time over which the recent rate is averaged. Most of the work for a command comes within it.
	startMemory = 2 * time.Second
	// startBurst is how far starts may be ahead of the pace.
	startBurst = 50 * time.Millisecond
	// freeStarts is the number of starts that a node never holds back in a rush, so that small fleets notice nothing.
	// Urgent starts may be as many ahead of the pace, which the others then wait for.
	freeStarts = 100
	// rushGap is the pause after which a rush is over.
	rushGap = 10 * time.Second
	// overbooking is how many more agents are told to come back than have started lately. One that comes in vain costs
	// a cheap poll, but a node without callers could not notice that it has room for more.
	overbooking = 1.5
)

// starts paces the agents that get commands, and tells the others when to come back. The zero value is ready, and
// safe for concurrent use.
type starts struct {
	mu sync.Mutex
	// A rush is a period in which commands are due without a pause, or agents wait for theirs.
	began, last time.Time
	admitted    int
	recent      float64   // starts per second, as of last
	busy        time.Time // when the pressure was last at steadyPressure; the pace holds for startMemory after that
	refused     time.Time // when an agent was last held back
	credit      float64   // starts that the pace allows now

	booked map[int64]int // agents that come back, by seconds since began
	end    time.Time     // when the last of them does
}

// admit reports whether an agent gets its commands now. At a pressure of 1, work queues up.
func (s *starts) admit(pressure float64, urgent bool, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	passed := max(0, now.Sub(s.last))
	if passed > rushGap && now.After(s.end) {
		s.began, s.admitted, s.recent, s.booked = now, 0, 0, map[int64]int{}
	}
	s.last, s.recent = now, s.recent*math.Exp(-passed.Seconds()/startMemory.Seconds())
	if pressure >= steadyPressure && s.admitted >= freeStarts {
		if !s.pacedLocked(now) {
			s.credit = 0
		}
		s.busy = now
	}
	if s.pacedLocked(now) {
		perSecond := leastStarts + s.recent*min(max(0, 1-pressure)/(1-steadyPressure), startGrowth)
		s.credit = min(s.credit+perSecond*passed.Seconds(), max(leastStarts, perSecond*startBurst.Seconds()))
		if s.credit < 1 && (!urgent || s.credit < 1-freeStarts) {
			s.refused = now
			return false
		}
		s.credit--
	}
	s.admitted++
	s.recent += 1 / startMemory.Seconds()
	return true
}

func (s *starts) pacedLocked(now time.Time) bool { return now.Sub(s.busy) < startMemory }

// book returns when an agent that was not admitted should poll again. interval is its usual one. At first the node has
// enough agents that poll anyway. After that, the agent gets the first second that has room.
func (s *starts) book(interval time.Duration, now time.Time) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	elapsed, room := now.Sub(s.began), int(overbooking*max(s.recent, leastStarts))
	first := int64(max(elapsed+time.Second, interval*5/4)/time.Second) + 1
	last := max(first, int64((elapsed+longestLine*interval)/time.Second)-1)
	second := first
	for second <= last && s.booked[second] >= room {
		second++
	}
	if second > last {
		second = last - rand.N((last-first)/2+1)
	}
	s.booked[second]++
	delete(s.booked, int64(elapsed/time.Second))
	at := s.began.Add(time.Duration(second)*time.Second + rand.N(time.Second))
	if at.After(s.end) {
		s.end = at
	}
	return at.Sub(now)
}

// idlePause returns how long an idle agent should stay away for those that wait. That is only worth it while agents
// are held back, and if the fleet's polls per second outnumber the starts.
func (s *starts) idlePause(polls float64, now time.Time) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if polls <= s.recent || now.Sub(s.refused) > startMemory {
		return 0
	}
	return max(0, s.end.Sub(now))
}

// relieves reports whether the node can still shed work by starting fewer commands. Until it cannot, a queue says
// nothing about how many polls it can answer.
func (s *starts) relieves(now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return now.Sub(s.last) < startMemory && s.recent > 2*leastStarts
}
