package system

import (
	"io"
	"os"
	"runtime"
)

// elf32 begins every 32-bit program on Linux.
const elf32 = "\x7fELF\x01"

// Arch returns the architecture of the machine's programs and libraries, as GOARCH names it. That is the agent's own,
// unless an agent for arm64 runs on a 32-bit system: Raspberry Pi OS combines such a system with a 64-bit kernel.
func (s *System) Arch() string { return s.archFor(runtime.GOARCH) }

func (s *System) archFor(agent string) string {
	if agent == "arm64" && s.has32BitShell() {
		return "arm"
	}
	return agent
}

func (s *System) has32BitShell() bool {
	shell, err := os.Open(s.Path("bin/sh"))
	if err != nil {
		return false
	}
	defer shell.Close()
	start := make([]byte, len(elf32))
	_, err = io.ReadFull(shell, start)
	return err == nil && string(start) == elf32
}
