package apt

import (
	"context"
	"maps"
	"slices"
	"strings"

	"redflag/agent/host/process"
	"redflag/agent/packages/dpkg"
	"redflag/api"
	"redflag/internal/deltas/pkgbase"
	"redflag/internal/distro/sources/pkgversion"
)

// choice is an update of the set that suits the machine.
type choice struct {
	api.PackageChange

	removes []api.PackageChange // packages that the update needs removed, and that the set allows to remove
}

// approved lists the versions of one package in a set: machines of several releases can share a set.
type approved []api.PatchPackage

func (a approved) has(v version) bool {
	return slices.ContainsFunc(a, func(p api.PatchPackage) bool { return p.Version == v.name })
}

// newest returns the first of versions that is approved and has at least the given priority, or "".
func (a approved) newest(versions []version, priority int) string {
	for _, v := range versions {
		if v.priority >= priority && a.has(v) {
			return v.name
		}
	}
	return ""
}

// readInstalled reads which packages the machine has.
func (j *job) readInstalled(ctx context.Context) error {
	native, err := process.Ask(ctx, process.Question{Argv: []string{"dpkg", "--print-architecture"}})
	if err != nil {
		return err
	}
	j.native, j.installed = strings.TrimSpace(native), map[string]dpkg.Package{}
	all, err := j.database().Packages(ctx)
	for _, p := range all {
		if p.Status != dpkg.ConfigFiles {
			j.installed[j.key(p.Name, p.Arch)] = p
		}
	}
	return err
}

// key returns apt's name for a package: NAME, or NAME:ARCH if its architecture differs from the
// machine's.
func (j *job) key(name, arch string) string {
	if arch == "" || arch == "all" || arch == j.native {
		return name
	}
	return name + ":" + arch
}

// choose returns the updates of the set that apt would install under the machine's own preferences,
// and notes those that the machine keeps back.
func (j *job) choose(ctx context.Context) (take []choice, err error) {
	all := map[string]approved{}
	for _, p := range j.Set.Packages {
		if key := j.key(p.Name, p.Arch); !pkgbase.Of(p).RPM {
			all[key] = append(all[key], p)
		}
	}
	names := slices.Sorted(maps.Keys(all))
	known, err := policies(ctx, j.program("apt-cache"), names)
	if err != nil {
		return nil, err
	}
	j.newPackages = map[string]string{}
	for _, key := range names {
		have, ok := j.installed[key]
		if !ok {
			j.chooseNew(key, all[key], known[key])
		} else if c := j.chooseFor(have, all[key], known[key]); c.Version != "" {
			take = append(take, choice{PackageChange: c})
		}
	}
	if j.Back {
		return take, nil
	}
	return take, j.keepHidden(ctx, all, known, take)
}

// chooseNew chooses the version of a package that an update may need.
func (j *job) chooseNew(key string, set approved, p policy) {
	if at := p.rank(p.candidate); at >= 0 { // no candidate means that the machine's preferences forbid the package
		if v := set.newest(p.versions, p.versions[at].priority); v != "" && !j.Excluded.Has(set[0].Name, v) {
			j.newPackages[key] = v
		}
	}
}

// chooseFor chooses the next version of an installed package; the version is empty if the package stays. A
// version with a lower priority than the candidate, such as another vendor's, is meant for other
// machines.
func (j *job) chooseFor(have dpkg.Package, set approved, p policy) api.PackageChange {
	c := api.PackageChange{Name: have.Name, Arch: have.Arch, Installed: have.Version}
	if j.Back {
		c.Version = set.newest(p.versions[p.rank(have.Version)+1:], anyPriority)
		return c
	}
	if upgrades := p.upgrades(); len(upgrades) > 0 {
		c.Version = set.newest(upgrades, upgrades[0].priority)
	}
	switch {
	case j.Excludes(c):
		j.plan.KeepExcluded(c)
		c.Version = ""
	case c.Version != "" && have.Hold:
		j.plan.KeepBack(c, api.KeptHold, "on hold: apt-mark unhold "+j.key(c.Name, c.Arch)+" allows the update")
		c.Version = ""
	case c.Version == "" && !set.has(version{name: have.Version}):
		j.explainStay(c, set, p)
	}
	return c
}

// explainStay notes why a package gets none of its approved versions, unless these are for other
// machines.
func (j *job) explainStay(c api.PackageChange, set approved, p policy) {
	at := p.rank(c.Installed)
	if at < 0 {
		return
	}
	for _, v := range p.versions[:at] {
		if set.has(v) && (v.priority < 0 || v.priority > priorityOptional) {
			c.Version = v.name
			j.plan.KeepBack(c, api.KeptPin, "kept by the preferences of the machine: apt-cache policy "+j.key(c.Name, c.Arch)+" shows them")
			return
		}
	}
	for _, x := range set {
		if p.rank(x.Version) < 0 && older(c.Installed, x.Version) && j.KeepSkipped(j.plan, x, c.Installed) {
			return
		}
	}
	if c.Version = set.newest(p.versions, anyPriority); c.Version != "" && at == 0 && len(p.versions[0].lists) == 0 {
		j.plan.KeepNewer(c)
	}
}

// older reports whether version a sorts before version b.
func older(a, b string) bool { return pkgversion.Debian(a, b) }
