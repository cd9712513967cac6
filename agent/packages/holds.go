package packages

import (
	"regexp"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/distro/excluded"
)

// Holder keeps packages back on a machine that has no agent any more. It only edits the manager's configuration, because
// the manager has its locks while it removes RedFlag. It leaves the administrator's own holds alone.
type Holder interface {
	// Holds returns the entries that SetHolds has written, unless the administrator has released them since.
	Holds() (excluded.Packages, error)
	// SetHolds replaces those entries.
	SetHolds(excluded.Packages) error
	// HowToRelease tells the administrator how to release one of them. It continues "To release one,".
	HowToRelease() string
}

// wildcards makes a name of a pattern.
var wildcards = strings.NewReplacer("*", "x", "?", "x", "[", "x", "]", "x")

// canHold reports whether an entry may be written into a manager's configuration: it may come from a node. An entry for
// RedFlag's own package may not, because that could then not be installed again. A wider pattern still covers it.
func canHold(entry string) bool {
	name, version, hasVersion := strings.Cut(entry, "=")
	return api.ValidPackage(wildcards.Replace(name)) && (!hasVersion || api.ValidPackageVersion(version)) && strings.TrimSuffix(name, "*") != "redflag"
}

// negatedClass matches a part of a pattern such as [^x], which the managers do not read alike.
var negatedClass = regexp.MustCompile(`\[\^[^\]]*\]`)

// asHolds returns the holds for some entries. Where a pattern cannot be written, its hold covers more.
func asHolds(entries excluded.Packages) (holds excluded.Packages) {
	for _, entry := range entries {
		holds = append(holds, negatedClass.ReplaceAllString(entry, "?"))
	}
	return holds
}

// AddHolds holds further entries, and returns all that are held.
func (m *Manager) AddHolds(entries excluded.Packages) (excluded.Packages, error) {
	return m.changeHolds(func(held excluded.Packages) excluded.Packages { return append(held, asHolds(entries)...) })
}

// ReleaseHolds releases some entries, and returns those that are still held.
func (m *Manager) ReleaseHolds(entries excluded.Packages) (excluded.Packages, error) {
	return m.changeHolds(func(held excluded.Packages) excluded.Packages {
		return slices.DeleteFunc(held, func(entry string) bool { return slices.Contains(asHolds(entries), entry) })
	})
}

func (m *Manager) changeHolds(change func(excluded.Packages) excluded.Packages) (excluded.Packages, error) {
	before, err := m.Holds()
	if err != nil {
		return nil, err
	}
	after := slices.DeleteFunc(change(slices.Clone(before)), func(entry string) bool { return !canHold(entry) })
	slices.Sort(after)
	after = slices.Compact(after)
	if slices.Equal(before, after) {
		return after, nil
	}
	return after, m.SetHolds(after)
}
