package upgrade

import (
	"redflag/consensus/state"
	"redflag/e2e/compat"
)

const (
	previousRelease = "f9356806"
	// newestLevel is the log level of compat.Newest.
	newestLevel = 13
)

// lastOfLowerLevel returns the newest release whose log level is below today's. Only an upgrade that raises the level
// saves the state first.
func lastOfLowerLevel() string {
	if state.Level > newestLevel {
		return compat.Newest
	}
	return previousRelease
}
