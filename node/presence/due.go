package presence

import (
	"cmp"
	"time"

	"redflag/api"
)

const (
	// PollGrace is how late a poll may be, in addition to a quarter of its interval.
	PollGrace = 5 * time.Second
	// rebootGrace is how long a machine may take for a reboot that a command has asked for.
	rebootGrace = 15 * time.Minute
)

// DueWithin returns how soon after a poll the next poll must arrive.
func DueWithin(p *api.Presence, idle time.Duration) time.Duration {
	next := cmp.Or(time.Duration(p.NextPoll), idle)
	for _, progress := range p.Progress {
		if progress.Phase == api.PhaseRebooting {
			return next + rebootGrace
		}
	}
	return next + next/4 + PollGrace
}
