package system

import (
	"os"

	"redflag/internal/base/memory"
)

// FreeMemory returns how many bytes programs can take without swapping, and false if the system does not say.
func (s *System) FreeMemory() (int64, bool) { return memory.Available(os.DirFS(s.Path("/"))) }

// SpareMemory returns how many bytes the agent can take for a rebuild, and false if the system does not say.
func (s *System) SpareMemory() (int64, bool) { return memory.Spare(os.DirFS(s.Path("/"))) }
