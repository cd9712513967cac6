// Package system looks at the machine: whether it can be worked on now, what it is, and
// what runs on it.
//
// It owns the parsers for the output of the system's tools, each with a limit on its input. The
// package must never change the machine, wait for a lock, or know about package managers,
// commands or nodes.
package system

import (
	"os"
	"path/filepath"
	"strings"

	"redflag/internal/base/durable"
)

// maxFact bounds a file that is read for one fact, in bytes.
const maxFact = 64 << 10

// System is the machine below Root: "" is the real one, a directory is one that a
// test has laid out.
type System struct {
	Root string
	// Apt, Dpkg and Dnf are arguments that come before all others, for a root of
	// their own.
	Apt, Dpkg, Dnf []string
	// ListsDir is the directory with the package lists that a scan reads; "" for those of the machine.
	ListsDir string
	// AgentLists is the ListsDir in which the agent keeps lists of its own; "" for none.
	AgentLists string
	// Metered overrides what NetworkManager says of the machine's link; nil asks it.
	Metered *bool
	// Untouched forbids changes to the packages of the machine, and makes a scan do without what would write to
	// it: container engines, and the caches, locks and logs of dnf and zypper. Apt has to redirect those of apt.
	Untouched bool

	metered metering
}

// Path resolves a path below the machine's root.
func (s *System) Path(elem ...string) string {
	return filepath.Join(append([]string{"/", s.Root}, elem...)...)
}

// Exists reports whether the machine has a file or directory.
func (s *System) Exists(path string) bool {
	_, err := os.Stat(s.Path(path))
	return err == nil
}

// Fact returns a small file's text with surrounding whitespace trimmed.
func (s *System) Fact(path string) (string, bool) {
	b, err := durable.ReadFile(s.Path(path), maxFact)
	return strings.TrimSpace(string(b)), err == nil
}

// Program returns the path of a system program, or "" if it is missing. The distribution's copy
// comes first; container engines are often installed by hand, or on Ubuntu as a snap.
func (s *System) Program(name string) string {
	for _, dir := range []string{"/usr/bin", "/usr/sbin", "/bin", "/sbin", "/usr/local/bin", "/snap/bin"} {
		if s.Exists(filepath.Join(dir, name)) {
			return s.Path(dir, name)
		}
	}
	return ""
}
