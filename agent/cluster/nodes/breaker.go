package nodes

import (
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
)

const (
	// Range of the wait after a failure, with full jitter. The limit grows to an outageShare of the time
	// since the first failure, up to longestTrialWait.
	trialWaitBase    = 2 * time.Second
	trialWaitLimit   = time.Minute
	outageShare      = 5
	longestTrialWait = 6 * time.Hour
	// forgetAfter is how long a failure counts against a node that gets no trials.
	forgetAfter = 10 * time.Minute
	// trialsNeeded is how many trials in a row must succeed before a failed node is
	// preferred again. This keeps the agent away from a node that is up and down.
	trialsNeeded = 2
	trialGap     = 2 * time.Second
	// maxBreakers bounds the number of remembered failures.
	maxBreakers = 2 * maxNodes
)

// breaker is the circuit breaker of a node that has failed or is cut off. While it exists, the
// node is the last choice. Trial requests beside the polls close it.
type breaker struct {
	since     time.Time // of the first failure
	nextTrial time.Time // time of the next trial
	notBefore time.Time // no request at all before this time, as the node demanded
	wait      backoff.Backoff
	successes int // successful trials in a row
	failures  int // failures since the node last worked
	err       error
	roundTrip time.Duration // before the first failure; 0 if unknown
	// cutOff says that the node answers polls, but is cut off from its cluster. Its trials fail meanwhile.
	cutOff bool
}

// Penalties order the nodes: one that is cut off is better than none.
const (
	penaltyNone = iota
	penaltyCutOff
	penaltyFailed
)

func (l *List) penaltyLocked(n api.NodeAddr) int {
	switch b := l.breakers[n.Addr]; {
	case b == nil:
		return penaltyNone
	case b.cutOff:
		return penaltyCutOff
	}
	return penaltyFailed
}

// Polled records whether n has said in a poll that it is cut off from its cluster, and reports whether it
// has newly said so.
func (l *List) Polled(n api.NodeAddr, cutOff bool) (news bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	was := l.penaltyLocked(n) == penaltyCutOff
	if cutOff {
		b := l.breakerLocked(n)
		b.cutOff, b.successes = true, 0
	} else if was {
		delete(l.breakers, n.Addr)
	}
	return cutOff && !was
}

// breakerLocked returns the breaker of n, which it creates if there is none.
func (l *List) breakerLocked(n api.NodeAddr) *breaker {
	if l.breakers[n.Addr] == nil {
		l.breakers[n.Addr] = &breaker{since: l.now(), roundTrip: l.rtt.Snapshot()[n.ID], wait: backoff.Backoff{Base: trialWaitBase}}
	}
	return l.breakers[n.Addr]
}

// failed records that a request to n failed, and that n accepts no other for the time
// pause.
func (l *List) failed(n api.NodeAddr, err error, pause time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failedLocked(n, err, pause)
	l.breakers[n.Addr].cutOff = false
}

// trialFailed records that n is not healthy. A node that is cut off is not expected to be.
func (l *List) trialFailed(n api.NodeAddr, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failedLocked(n, err, 0)
}

func (l *List) failedLocked(n api.NodeAddr, err error, pause time.Duration) {
	b := l.breakerLocked(n)
	l.rtt.Fail(n.ID)
	b.successes, b.err = 0, err
	b.failures++
	b.wait.Limit = min(max(trialWaitLimit, l.now().Sub(b.since)/outageShare), longestTrialWait)
	b.nextTrial, b.notBefore = l.now().Add(max(b.wait.Next(), pause)), l.now().Add(pause)
}

// answered records that n answered.
func (l *List) answered(n api.NodeAddr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.answeredLocked(n)
}

func (l *List) answeredLocked(n api.NodeAddr) {
	b := l.breakers[n.Addr]
	if b == nil {
		return
	}
	if b.successes++; b.successes >= trialsNeeded {
		delete(l.breakers, n.Addr)
		return
	}
	b.nextTrial, b.notBefore = l.now().Add(trialGap), time.Time{}
}

// closedFor returns how long n still accepts no requests.
func (l *List) closedFor(n api.NodeAddr) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if b := l.breakers[n.Addr]; b != nil {
		return b.notBefore.Sub(l.now())
	}
	return 0
}

// onTrial returns the failed nodes whose next trial is due. A node that is no better than the one in use
// gets none: the agent would not return to it.
func (l *List) onTrial() (due []api.NodeAddr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	rtt := l.distancesLocked()
	for _, n := range l.allLocked() {
		switch b := l.breakers[n.Addr]; {
		case b == nil || l.now().Before(b.nextTrial):
		case n.Addr == l.used.Addr && b.cutOff: // each poll says whether that is still so
		case n.Addr == l.used.Addr || l.penaltyLocked(l.used) != penaltyNone || l.betterLocked(n, b, rtt):
			due = append(due, n)
		case l.now().Sub(b.nextTrial) > forgetAfter:
			delete(l.breakers, n.Addr)
		}
	}
	return due
}

// betterLocked reports whether the agent would leave its node for the failed node n. It would if n is
// clearly nearer, as measured before the failure.
func (l *List) betterLocked(n api.NodeAddr, b *breaker, rtt map[string]time.Duration) bool {
	if n.ID == n.Addr { // from the configuration: no node lists it as alive
		return false
	}
	used := l.used
	if i := slices.IndexFunc(l.polled, func(p api.NodeAddr) bool { return p.Addr == used.Addr }); i >= 0 {
		used = l.polled[i] // a stand-in has the agent's region only for a while
	}
	if (n.Region == l.region) != (used.Region == l.region) {
		return n.Region == l.region
	}
	if b.roundTrip > 0 {
		rtt[n.ID] = b.roundTrip
	}
	return !l.equallyNear(n, used, rtt)
}

// inUse returns the node that has answered last.
func (l *List) inUse() api.NodeAddr {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.used
}

// pruneLocked limits the number of breakers. It removes those of nodes that are no
// longer listed. It does not remove them at once, because a dead node disappears from the
// list for a while and has to prove itself when it returns.
func (l *List) pruneLocked() {
	if len(l.breakers) <= maxBreakers {
		return
	}
	listed := map[string]bool{}
	for _, n := range l.allLocked() {
		listed[n.Addr] = true
	}
	for addr := range l.breakers {
		if !listed[addr] {
			delete(l.breakers, addr)
		}
	}
}
