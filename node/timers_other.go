//go:build !linux

package node

// relaxTimers does nothing, because only Linux has a timer slack.
func relaxTimers() {}
