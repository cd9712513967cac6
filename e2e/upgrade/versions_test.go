package upgrade

import "redflag/consensus/state"

// .ci/run opens the data of the first and the newest release. It upgrades a cluster from the newest, and
// .ci/run all also from lastOfLowerLevel.
const (
	firstRelease    = "d6536bc"
	previousRelease = "f9356806"
	newestRelease   = "6cdeb001"
	// newestLevel is the log level of newestRelease.
	newestLevel = 13
)

// lastOfLowerLevel returns the newest release whose log level is below today's. Only an upgrade that raises the level
// saves the state first.
func lastOfLowerLevel() string {
	if state.Level > newestLevel {
		return newestRelease
	}
	return previousRelease
}
