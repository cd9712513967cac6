package apt

import (
	"cmp"
	"strings"

	"redflag/agent/packages/holdfile"
	"redflag/internal/distro/excluded"
)

// holdsFile is read before the other files of its directory, because the first entry for a package wins.
const holdsFile = "etc/apt/preferences.d/00-excluded-packages"

// holds are pins. Unlike apt-mark, they need no lock, and also cover a pattern, one version, and packages that are not installed.
func (m *Manager) holds() holdfile.Paragraphs {
	return holdfile.Paragraphs{Path: m.Path(holdsFile), Comment: "Explanation", Fields: func(pattern, version string) string {
		return strings.TrimSuffix(string(appendPin(nil, pattern+":any", "version "+cmp.Or(version, "*"), priorityNever)), "\n")
	}}
}

// Holds implements packages.Holder.
func (m *Manager) Holds() (excluded.Packages, error) { return m.holds().Holds() }

// SetHolds implements packages.Holder.
func (m *Manager) SetHolds(entries excluded.Packages) error { return m.holds().SetHolds(entries) }

// HowToRelease implements packages.Holder.
func (m *Manager) HowToRelease() string { return "delete its paragraph from /" + holdsFile }
