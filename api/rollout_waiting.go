package api

import (
	"fmt"
	"slices"
	"time"
)

// Working returns the number of agents that may have their command, have not finished it, and
// are neither offline nor lost.
func (r *Rollout) Working() int {
	return max(0, r.Unfinished()-(r.Agents-r.Released)-r.Offline-r.Lost)
}

// Unfinished returns the number of commands that are not in a terminal state. A paused or halted rollout may have none.
func (r *Rollout) Unfinished() (n int) {
	for s, count := range r.Counts {
		if !s.Terminal() {
			n += count
		}
	}
	return n
}

// GoesOn reports whether a rollout is running, or is done and still watches machines or has commands for offline ones.
func (r *Rollout) GoesOn() bool {
	return r.State == RolloutRunning || (r.State == RolloutDone && r.Unfinished()+r.Soaking > 0)
}

// IsOver reports whether a rollout is cancelled, or is done and has nothing left to do.
func (r *Rollout) IsOver() bool { return r.State.Ended() && !r.GoesOn() }

// OnlyOffline reports whether a rollout has finished on all agents but those that are offline or lost.
func (r *Rollout) OnlyOffline() bool {
	return r.GoesOn() && r.Wave == r.Waves && r.Offline+r.Lost > 0 && r.Working()+r.Soaking == 0
}

// WaitingFor says in one line what an unfinished rollout is waiting for.
func (r *Rollout) WaitingFor(now time.Time) string {
	working, wave := r.Working(), ""
	if r.Wave < r.Waves {
		wave = fmt.Sprintf(" of wave %d of %d", r.Wave, r.Waves)
	}
	switch {
	case r.IsOver():
		return ""
	case r.State == RolloutPaused && r.Cause == RolloutReplaced:
		return "an operator, because it was " + r.Reason
	case r.State == RolloutPaused && r.Cause == RolloutRestored:
		return "an operator, because " + r.Reason
	case r.State == RolloutPaused:
		return "an operator, who paused it"
	case r.State == RolloutHalted:
		return "an operator, because it halted: " + r.Reason
	case working == 0 && r.Soaking > 0:
		return fmt.Sprintf("the soak of %s%s: %s", agents(r.Soaking, ""), wave, r.soakLeft(now))
	case working == 0 && r.Offline == 0 && r.Lost > 0:
		return agents(r.Lost, "lost ") + " to come back"
	case working == 0 && r.Wave < r.Waves && r.Offline == 0:
		return fmt.Sprintf("an agent to come back, to try the version in wave %d of %d", r.Wave, r.Waves)
	case working == 0 && r.Wave < r.Waves:
		return fmt.Sprintf("an agent to come back: all %d%s are offline", r.Offline, wave)
	case working == 0:
		return fmt.Sprintf("%s, which will follow with the next poll", agents(r.Offline, "offline "))
	case r.Plan.windowsClosed(now) && (!r.Plan.FetchAhead || r.Ready >= working):
		return "its maintenance window"
	case r.Offline > 0:
		return fmt.Sprintf("%s%s; %d offline will follow", agents(working, ""), wave, r.Offline)
	}
	return agents(working, "") + wave
}

func (r *Rollout) soakLeft(now time.Time) string {
	if !now.Before(r.SoakUntil) {
		return "it ends with the next poll that reports no problem"
	}
	return roughly(r.SoakUntil.Sub(now)) + " left"
}

func agents(n int, which string) string {
	if n == 1 {
		return "1 " + which + "agent"
	}
	return fmt.Sprintf("%d %sagents", n, which)
}

// windowsClosed reports whether the plan's own windows keep every machine waiting.
func (p *Plan) windowsClosed(now time.Time) bool {
	mayBeOpen := func(w Window) bool { return w.Zone == ZoneLocal || w.Open(now) }
	return len(p.Windows) > 0 && !slices.ContainsFunc(p.Windows, mayBeOpen) && !now.Before(p.IgnoreWindowsUntil)
}
