package history

import (
	"cmp"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/distro/sources"
	"redflag/internal/wire/ownversion"
	"redflag/node/patching/inventory"
)

// explains reports whether a command accounts for the change of a package or an image. Scripts name no packages, so
// they explain none.
func (m *machine) explains(r *run, c *inventory.Change, p inventory.Changed) bool {
	switch {
	case r.Kind != api.KindInstall && r.Kind != api.KindRollback:
		return r.Kind == api.KindUpdatePackage && p.Name == r.Artifact && p.To != "" && cmp.Or(r.Version, p.To) == p.To
	case r.takesBack(p):
		return true
	case r.Artifact != api.PatchesArtifact:
		return m.payloadExplains(r, p)
	case p.Kind == api.PackageImage:
		return false
	case r.Kind == api.KindRollback:
		return m.rollbackExplains(r, c, p)
	default:
		return m.setExplains(r, c, p)
	}
}

// setExplains is explains for the install of a patch set.
func (m *machine) setExplains(r *run, c *inventory.Change, p inventory.Changed) bool {
	var result api.PatchResult
	known := r.Log != nil && r.Log.Patches != nil
	if known {
		result = *r.Log.Patches
	}
	if p.To == "" {
		if r.ended.IsZero() {
			m.doubt(c.At, "command "+r.ID+" has not finished, so packages that it has removed show as changed otherwise")
		}
		return slices.ContainsFunc(slices.Concat(result.Removals, result.Unused), func(x api.PackageChange) bool {
			return x.Name == p.Name && cmp.Or(x.Arch, p.Arch) == p.Arch && cmp.Or(x.Installed, p.From) == p.From
		})
	}
	left := slices.ContainsFunc(result.Kept, func(k api.KeptPackage) bool { return k.Name == p.Name && cmp.Or(k.Arch, p.Arch) == p.Arch })
	idle := known && result.Installed == 0 && !r.State.Failed() // something else was faster
	return !left && !idle && m.set(r.Version, c).has(p, p.To)
}

// rollbackExplains is explains for the rollback of a patch set: the package leaves the set's version for an earlier
// one, or returns after the set has removed it.
func (m *machine) rollbackExplains(r *run, c *inventory.Change, p inventory.Changed) bool {
	undone := cmp.Or(r.Undoes, r.payload.From)
	for _, earlier := range slices.Backward(m.runs[:slices.Index(m.runs, r)]) {
		if earlier.Kind == api.KindInstall && earlier.Artifact == r.Artifact && cmp.Or(undone, earlier.Version) == earlier.Version {
			if undone = earlier.Version; earlier.reversed(p) {
				return true
			}
		}
	}
	back := p.From != "" && (p.To == "" || sources.OfKind(p.Kind).Older(p.To, p.From))
	return back && undone != "" && m.set(undone, c).has(p, p.From)
}

// payloadExplains is explains for other artifacts: the images that a version pins, and the package of a payload of
// type deb, which has the artifact's name or version.
func (m *machine) payloadExplains(r *run, p inventory.Changed) bool {
	to, from := cmp.Or(r.Version, r.payload.To), cmp.Or(r.Undoes, r.payload.From)
	if p.Kind == api.PackageImage {
		install := m.install(r.Artifact, to)
		return install != nil && p.To != "" && slices.ContainsFunc(install.Images, func(image string) bool { return strings.HasSuffix(image, "@"+p.To) })
	}
	version, has := to, p.To
	if r.Kind == api.KindRollback {
		version, has = from, p.From
	}
	return p.Kind == api.PackageDeb && (p.Name == r.Artifact || has == version) && m.install(r.Artifact, version).Kind() == api.InstallDeb
}

// install returns how a signed version is installed, or nil.
func (m *machine) install(artifact, version string) *api.Install {
	if m.signed == nil {
		m.signed = append([]api.TargetCustom{}, m.history.Signed()...)
	}
	if i := slices.IndexFunc(m.signed, func(t api.TargetCustom) bool { return t.Name == artifact && t.Version == version }); i >= 0 {
		return m.signed[i].Install
	}
	return nil
}

// patchSet has the packages of a patch set, by name.
type patchSet map[string][]api.PatchPackage

// has reports whether the set has a package at a version.
func (s patchSet) has(p inventory.Changed, version string) bool {
	return slices.ContainsFunc(s[p.Name], func(x api.PatchPackage) bool { return x.Version == version && cmp.Or(x.Arch, p.Arch) == p.Arch })
}

// set returns a patch set that is needed for the packages of c. One that cannot be read is empty, and raises a doubt.
func (m *machine) set(version string, c *inventory.Change) patchSet {
	set, ok := m.sets[version]
	if !ok {
		set = m.history.readSet(version)
		m.sets[version] = set
	}
	if set == nil {
		m.doubt(c.At, "node "+m.history.Replica.ID+" cannot read the patch set "+ownversion.Text(version)+", so its packages show as changed otherwise")
	}
	return set
}

// readSet returns a patch set, or nil if it was withdrawn or this node does not have it.
func (h *History) readSet(version string) patchSet {
	approved, err := h.PatchSet(version)
	if err != nil {
		return nil
	}
	set := patchSet{}
	for _, p := range approved.Packages {
		set[p.Name] = append(set[p.Name], p)
	}
	return set
}
