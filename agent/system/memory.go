package system

import (
	"fmt"
	"strings"
)

// FreeMemory returns how many bytes programs can take without swapping, and false if the system does not say.
func (s *System) FreeMemory() (int64, bool) {
	text, _ := s.Fact("/proc/meminfo")
	_, rest, _ := strings.Cut(text, "MemAvailable:")
	var kibibytes int64
	_, err := fmt.Sscanf(rest, "%d kB", &kibibytes)
	return kibibytes << 10, err == nil
}
