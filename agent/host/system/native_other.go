//go:build !windows

package system

import (
	"runtime"

	"redflag/api"
)

// nativeFacts returns the facts that the system provides without an os-release file.
func (s *System) nativeFacts() api.OSFacts {
	kernel, _ := s.Fact("proc/sys/kernel/osrelease")
	return api.OSFacts{ID: runtime.GOOS, Arch: runtime.GOARCH, Kernel: clip(kernel)}
}

// RebootReason says why Windows needs a restart. It is nil on other systems, where package
// managers provide the reason.
func (s *System) RebootReason() *string { return nil }
