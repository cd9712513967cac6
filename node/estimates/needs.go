package estimates

import (
	"cmp"
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/containers/registry"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/rebuild"
	"redflag/internal/distro/excluded"
	"redflag/internal/distro/sources"
	"redflag/internal/distro/sources/pkgversion"
	"redflag/node/deltas"
)

// fleet has the machines by the IDs of their agents.
type fleet map[string]*machine

type machine struct {
	selected, online bool
	metered          bool // by its last poll
	arch             string
	version          string          // of the order's artifact; "" for none
	deltas           string          // api.SettingAgentDeltas
	limit            api.Rate        // api.SettingAgentDownload
	form             deltaproto.Form // in which it requests the deltas of packages
	excluded         excluded.Packages

	needs         []*file
	talk          int64    // bytes that it needs besides files
	has           []string // files that it can give to neighbours, by SHA-256
	unknown       bool     // it has not reported what it has, and so needs everything
	lacksPrograms bool     // it lacks the one that its distribution compresses with
	guessed       bool     // its link is taken for slow, because it is not measured
	triesLink     bool     // it may take whole packages instead of their deltas, to measure its link
	besideVoter   bool     // a node in its site fetches all whole files
	incomplete    bool     // it needs an image of unknown size
}

// file is a payload, a package, a list or a layer, for the machines that have the same earlier version.
type file struct {
	deltas.Step
	pkg     api.PackageVersion // empty unless the file is a package
	size    int64              // bytes
	deltas  deltas.FormSizes   // empty if none is known
	payload bool
	decoded int64 // the bytes of a payload once it is installed
	// rebuild is the time for each MB that a machine weighs against its link; 0 if it always takes the delta.
	rebuild time.Duration
}

// needPayload adds a payload to the machines that lack it.
func (all fleet) needPayload(a *api.Artifact, fileName string) {
	for _, m := range all {
		if m.version == a.Version {
			m.has = append(m.has, a.SHA256)
			continue
		}
		f := &file{Step: deltas.Step{Result: a.SHA256, Version: m.version}, size: a.Length, payload: true, decoded: a.Length}
		if a.Coding != nil {
			f.decoded = a.Coding.Length
		}
		if i := slices.IndexFunc(a.Deltas, func(d api.Delta) bool { return d.FromVersion == m.version }); i >= 0 {
			f.deltas = deltas.FormSizes{deltaproto.Quick: a.Deltas[i].Length}
			if compact := a.Deltas[i].Compact; compact != nil {
				f.deltas[deltaproto.Compact] = compact.Length
			}
		}
		if rebuild.NeedsProgram(fileName) {
			f.rebuild = rebuild.TimeWithProgram
		}
		m.need(f)
	}
}

func (m *machine) need(files ...*file) {
	if m.selected {
		m.needs = append(m.needs, files...)
	}
}

// needPackages adds those of some packages that are not excluded on the machine.
func (m *machine) needPackages(files ...*file) {
	for _, f := range files {
		if !m.excluded.Has(f.pkg.Name, f.pkg.Version) {
			m.need(f)
		}
	}
}

// needPackages adds the packages of a set that machines lack by their last scans, and that no exclusion keeps from them.
func (all fleet) needPackages(set *api.PatchSet, eachScan func(func(string, *api.Inventory, []*state.Patch))) {
	byName := map[string][]api.PatchPackage{}
	for _, p := range set.Packages {
		byName[p.Name] = append(byName[p.Name], p)
	}
	known, files := map[string]bool{}, map[*state.Patch]*file{}
	eachScan(func(id string, scan *api.Inventory, lacks []*state.Patch) {
		m := all[id]
		if m == nil || !m.selected || scan.Unknown() || scan.Pending > len(lacks) {
			return
		}
		known[id] = true
		for _, u := range lacks {
			f, ok := files[u]
			if !ok {
				f = approvedFile(u, byName[u.Name], sources.OfManager(scan.Manager))
				files[u] = f
			}
			if f == nil {
				continue
			}
			if keptBack := f.pkg.Version == u.Candidate && m.excluded.KeepsBack(&u.PackageUpdate); !keptBack {
				m.needPackages(f)
			}
		}
	})
	all.needEverything(set, known)
}

// needEverything adds all packages of a set to the machines whose needs are not known.
func (all fleet) needEverything(set *api.PatchSet, known map[string]bool) {
	var everything []*file
	for _, p := range set.Packages {
		everything = append(everything, packageFile(&p, "unknown"))
	}
	for id, m := range all {
		if m.selected && !known[id] {
			m.unknown = true
			m.needPackages(everything...)
		}
	}
}

// findCompressors notes the machines that cannot rebuild packages. installed returns the version of an agent's package, or "".
func (all fleet) findCompressors(eachScan func(func(string, *api.Inventory, []*state.Patch)), installed func(agent, name, arch string) string) {
	type kind struct{ agent, arch, fingerprint, manager string }
	kinds := map[*machine]kind{}
	eachScan(func(id string, scan *api.Inventory, lacks []*state.Patch) {
		i := slices.IndexFunc(lacks, func(u *state.Patch) bool { return u.Arch != "all" && u.Arch != "noarch" })
		if m := all[id]; m != nil && m.selected && i >= 0 {
			kinds[m] = kind{id, lacks[i].Arch, cmp.Or(scan.Fingerprint, id), scan.Manager}
		}
	})
	lacking := map[string]bool{} // by fingerprint
	for m, k := range kinds {
		if _, known := lacking[k.fingerprint]; !known {
			has := func(name string) bool { return installed(k.agent, name, k.arch) != "" }
			rpm := installed(k.agent, "rpm", k.arch)
			tool, program := "dpkg", "xz-utils"
			switch {
			case k.manager != "apt" && pkgversion.RPM(rpm, "4.16"): // distributions have used zstd since then
				tool, program = "rpm", "xz"
			case k.manager != "apt":
				tool, program = "rpm", "zstd"
			case installed(k.agent, "ubuntu-keyring", "all") != "": // also on its derivatives
				program = "zstd"
			}
			lacking[k.fingerprint] = has(tool) && !has(program) // without the tool its packages are not known
		}
		m.lacksPrograms = lacking[k.fingerprint]
	}
}

// approvedFile returns the approved version of an update, or nil. If the sources have moved on since the approval,
// that is the lowest version from the installed one on: later ones may be for other releases of the distribution.
func approvedFile(u *state.Patch, versions []api.PatchPackage, format *sources.Format) *file {
	var next *api.PatchPackage
	for _, p := range versions {
		switch {
		case u.Held || p.Arch != u.Arch:
		case p.Version == u.Candidate:
			return packageFile(&p, u.Installed)
		case format.Older != nil && (u.New() || !format.Older(p.Version, u.Installed)) && (next == nil || format.Older(p.Version, next.Version)):
			next = &p
		}
	}
	if next == nil || next.Version == u.Installed {
		return nil
	}
	return packageFile(next, u.Installed)
}

func packageFile(p *api.PatchPackage, installed string) *file {
	return &file{Step: deltas.Step{Result: p.SHA256, Version: installed}, pkg: p.PackageVersion(), size: p.Size, rebuild: rebuild.TimeWithProgram}
}

// layersOf returns the layers of an image for an architecture, or nil if they are not known.
type layersOf func(image api.ImageObject, arch string) []api.Content

// needImages adds the layers of an order's images that the installed versions do not have.
func (all fleet) needImages(o *order, signed map[string]api.TargetCustom, layers layersOf) {
	wanted, alike := o.images(signed), map[[2]string]*machine{}
	for _, m := range all {
		key := [2]string{m.version, m.arch}
		if alike[key] == nil {
			alike[key] = pull(wanted, imagesOf(signed[m.version]), m.arch, layers)
		}
		m.need(alike[key].needs...)
		m.has, m.incomplete = append(m.has, alike[key].has...), alike[key].incomplete
	}
}

// images returns those that an order brings.
func (o *order) images(signed map[string]api.TargetCustom) []api.ImageObject {
	if o.Kind == api.KindPrefetchImage {
		image, _ := api.ImageManifest(o.Artifact, o.Version) // resolve has checked it
		return []api.ImageObject{image}
	}
	return imagesOf(signed[o.payload.Version])
}

// pull returns a machine that has the installed images, and needs the rest of the wanted ones.
func pull(wanted, installed []api.ImageObject, arch string, layers layersOf) *machine {
	m, earlier := &machine{}, map[api.ImageObject][]api.Content{}
	for _, image := range installed {
		earlier[image] = layers(image, arch)
		for _, layer := range earlier[image] {
			m.has = append(m.has, layer.SHA256)
		}
	}
	for _, image := range wanted {
		var own, others [][]api.Content
		for _, old := range installed {
			if old.Registry == image.Registry && old.Repository == image.Repository {
				own = append(own, earlier[old])
			} else if old.Registry == image.Registry {
				others = append(others, earlier[old])
			}
		}
		next := layers(image, arch)
		m.incomplete = m.incomplete || next == nil && !slices.Contains(installed, image)
		for i, layer := range next {
			if !slices.Contains(m.has, layer.SHA256) {
				f := &file{Step: deltas.Step{Result: layer.SHA256}, size: layer.Size, rebuild: rebuild.TimeWithTokens}
				if bases := registry.BasesOf(next, i, own, others); len(bases) > 0 {
					f.Layer = bases[0].SHA256
				}
				m.needs = append(m.needs, f)
			}
		}
	}
	return m
}

func imagesOf(version api.TargetCustom) (images []api.ImageObject) {
	if version.Install == nil {
		return nil
	}
	for _, name := range version.Install.Images {
		if image, err := api.PinnedImage(name); err == nil {
			images = append(images, image)
		}
	}
	return images
}
