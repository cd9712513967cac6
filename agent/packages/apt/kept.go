package apt

import (
	"context"
	"slices"
	"strings"

	"redflag/agent/host/process"
	"redflag/agent/packages/dpkg"
	"redflag/api"
)

// offers is what apt's lists have for the installed packages, whether or not an upgrade would take it.
type offers struct {
	installed []dpkg.Package
	policies  map[string]policy
	security  map[string]bool // see securityLists
	pinned    map[string]bool // packages that the preferences name
}

func (m *Manager) readOffers(ctx context.Context) (o offers, err error) {
	if m.cacheProgram() == nil {
		return o, nil
	}
	installed, err := m.database().Packages(ctx)
	if err != nil {
		return o, err
	}
	installed = slices.DeleteFunc(installed, func(p dpkg.Package) bool { return p.Status == dpkg.ConfigFiles })
	var names []string
	for _, p := range installed {
		names = append(names, p.Name+":"+p.Arch)
	}
	o, err = m.offersOf(ctx, m.cacheProgram(), names)
	o.installed = installed
	return o, err
}

// offersOf asks apt-cache about the named packages.
func (m *Manager) offersOf(ctx context.Context, aptCache, names []string) (o offers, err error) {
	overview, err := process.Ask(ctx, process.Question{Argv: slices.Concat(aptCache, []string{"policy"})})
	if err != nil {
		return o, err
	}
	o.security, o.pinned = securityLists(overview, m.Codename()), pinnedPackages(overview)
	o.policies, err = policies(ctx, aptCache, names)
	return o, err
}

// key returns apt's name for a package, which has the architecture only if that is foreign.
func (o offers) key(name, arch string) string {
	if _, foreign := o.policies[name+":"+arch]; foreign {
		return name + ":" + arch
	}
	return name
}

func (o offers) isSecurity(v version) bool {
	return slices.ContainsFunc(v.lists, func(list string) bool { _, ok := o.security[list]; return ok })
}

func (o offers) isOwnSecurity(v version) bool {
	return slices.ContainsFunc(v.lists, func(list string) bool { return o.security[list] })
}

// markSecurity marks updates that are, or skip over, a security update: the newer version from another
// source also contains the fix.
func (o offers) markSecurity(updates []api.PackageUpdate) {
	for i := range updates {
		u := &updates[i]
		p := o.policies[o.key(u.Name, u.Arch)]
		p.candidate = u.Candidate
		u.Security = u.Security || slices.ContainsFunc(p.upgrades(), o.isSecurity)
	}
}

// keptBack returns the updates of the packages that an upgrade of everything leaves as they are.
func (o offers) keptBack(planned []api.PackageUpdate) (out []api.PackageUpdate) {
	taken := map[string]bool{}
	for _, u := range planned {
		taken[o.key(u.Name, u.Arch)] = true
	}
	for _, have := range o.installed {
		key := o.key(have.Name, have.Arch)
		v, cause := o.kept(key)
		if cause != "" && !taken[key] && api.ValidPackage(have.Name) && api.ValidPackageVersion(have.Version) && api.ValidPackageVersion(v.name) {
			out = append(out, api.PackageUpdate{Name: have.Name, Arch: have.Arch, Installed: have.Version, Candidate: v.name, Kept: cause, Held: cause == api.KeptPin})
		}
	}
	return out
}

// kept returns the version that a package lacks although apt has no plan for it, and why. A newer version of
// a source with a low priority, such as backports or the next release, is meant for other machines.
func (o offers) kept(key string) (version, api.KeptCause) {
	p := o.policies[key]
	for _, v := range p.versions[:max(0, p.rank(p.installed))] {
		switch {
		case v.phased:
			return v, api.KeptPhased
		case v.name == p.candidate:
			return v, api.KeptNeeds
		case o.isOwnSecurity(v), o.pinned[key] && (v.priority < 0 || v.priority > priorityOptional):
			return v, api.KeptPin
		}
	}
	return version{}, ""
}

// pinnedPackages reads the end of the output of apt-cache policy without names:
//
//	Pinned packages:
//	     NAME -> VERSION with priority 1001
func pinnedPackages(text string) map[string]bool {
	found := map[string]bool{}
	for line := range strings.Lines(text) {
		if name, _, ok := strings.Cut(line, " -> "); ok {
			found[strings.TrimSpace(name)] = true
		}
	}
	return found
}
