//go:build !linux

package daemon

// relaxTimers does nothing, because only Linux has a timer slack.
func relaxTimers() {}
