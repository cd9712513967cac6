package estimates

import (
	"cmp"
	"regexp"
	"slices"

	"redflag/api"
	"redflag/consensus/state"
)

// Agents up to 1.0.0 pair fewer names than nodes do: no renamed libraries, and not 6.12.90+deb13.1 with 6.12.88+deb13.
// They fetch such a package whole, although a node has made its delta.

// oldRelease is the only part in which they allow the names of a package and its base to differ.
var oldRelease = regexp.MustCompile(`-[0-9]+\.[0-9]+\.[0-9]+(-[0-9]+|\+deb[0-9]+(\+[0-9]+)?)?`)

func oldFamily(name string) string { return oldRelease.ReplaceAllString(name, "-*") }

// oldBases tells whether an agent of 1.0.0 would find a base on a machine.
type oldBases struct {
	eachScan      func(func(string, *api.Inventory, []*state.Patch))
	eachInstalled func(selected func(agent string) bool, each func(*api.Package))
	installed     func(agent, name, arch string) string
}

// dropUnpaired takes away the deltas for which it would find none. That goes for all machines of a mixed site, because
// the earlier agent may be the first to ask.
func (b oldBases) dropUnpaired(all fleet, set *api.PatchSet) {
	fingerprints := map[string]string{} // by agent
	b.eachScan(func(id string, scan *api.Inventory, _ []*state.Patch) {
		if m := all[id]; m != nil && m.selected && m.mixed {
			fingerprints[id] = cmp.Or(scan.Fingerprint, id)
		}
	})
	if len(fingerprints) == 0 {
		return
	}
	hasBase := b.finder(fingerprints)
	packages := map[string]*api.PatchPackage{}
	for i := range set.Packages {
		packages[set.Packages[i].SHA256] = &set.Packages[i]
	}
	for id := range fingerprints {
		for i, f := range all[id].needs {
			p := packages[f.Result]
			fromOtherName := p != nil && f.Version == "" && len(f.deltas) > 0
			if fromOtherName && !hasBase(id, p) {
				all[id].needs[i] = packageFile(p, "") // f is shared with other sites
			}
		}
	}
}

// finder returns a function that reports whether one of these agents has a package of the same oldFamily as p.
// It searches only one machine for each fingerprint.
func (b oldBases) finder(fingerprints map[string]string) func(agent string, p *api.PatchPackage) bool {
	names := map[string]bool{}
	b.eachInstalled(func(agent string) bool { return fingerprints[agent] != "" }, func(p *api.Package) { names[p.Name] = true })
	families := map[string][]string{}
	for name := range names {
		family := oldFamily(name)
		families[family] = append(families[family], name)
	}
	found := map[[2]string]bool{}
	return func(agent string, p *api.PatchPackage) bool {
		key := [2]string{fingerprints[agent], p.SHA256}
		if _, known := found[key]; !known {
			has := func(name string) bool { return b.installed(agent, name, p.Arch) != "" }
			found[key] = slices.ContainsFunc(families[oldFamily(p.Name)], has)
		}
		return found[key]
	}
}
