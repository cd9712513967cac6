//go:build !linux

package selinux

import "redflag/agent/host/system"

// LabelPrograms does nothing on this system.
func LabelPrograms(*system.System, string) error { return nil }
