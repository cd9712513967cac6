package system

import "strings"

// KernelBuild returns the version of the Debian package from which the running kernel is, or "".
func (s *System) KernelBuild() string {
	build, _ := s.Fact("proc/version")     // ends with: Debian 6.1.153-1 (2025-09-20)
	_, build, _ = strings.Cut(build, " #") // the compiler and the linker come first, and may be Debian's
	_, build, _ = strings.Cut(build, " Debian ")
	version, _, _ := strings.Cut(build, " ")
	return version
}
