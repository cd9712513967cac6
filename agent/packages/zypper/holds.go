package zypper

import (
	"redflag/agent/packages/holdfile"
	"redflag/internal/distro/excluded"
)

// locksFile is what zypper addlock writes. zypper keeps the comment of a lock when it rewrites the file.
const locksFile = "etc/zypp/locks"

func (m *Manager) holds() holdfile.Paragraphs {
	return holdfile.Paragraphs{Path: m.Path(locksFile), Comment: "comment", Fields: func(pattern, version string) string {
		fields := "type: package\nmatch_type: glob\ncase_sensitive: on\nsolvable_name: " + pattern + "\n"
		if version != "" {
			fields += "version: = " + version + "\n"
		}
		return fields
	}}
}

// Holds implements packages.Holder.
func (m *Manager) Holds() (excluded.Packages, error) { return m.holds().Holds() }

// SetHolds implements packages.Holder.
func (m *Manager) SetHolds(entries excluded.Packages) error { return m.holds().SetHolds(entries) }

// HowToRelease implements packages.Holder.
func (m *Manager) HowToRelease() string {
	return "look up its number with zypper locks, and run zypper removelock NUMBER"
}
