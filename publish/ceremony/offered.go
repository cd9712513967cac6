package ceremony

import (
	"slices"

	"redflag/api"
	"redflag/internal/sources"
	"redflag/internal/sources/repomd"
)

// offered holds the packages of the frozen package sources, as read by the operator's machine.
type offered struct {
	// files holds every file of a version: two vendors, or two releases, can build the same version.
	files map[string][]offer
	// fixes holds the versions that the sources mark as security updates, by package name.
	fixes map[string][]string
}

type offer struct {
	sources.Offer

	format *sources.Format
}

func newOffered() *offered {
	return &offered{files: map[string][]offer{}, fixes: map[string][]string{}}
}

// read adds the packages of a source.
func (o *offered) read(index *api.FrozenIndex, open sources.Open) error {
	format := sources.OfIndex(index.Origins[0])
	fix := func(name, version string) { o.fixes[name] = append(o.fixes[name], version) }
	security, _ := format.Fixes(index, open, fix) // damaged advisories are not fatal: Draft.NoFix lists the affected updates
	return format.Offers(index, open, func(x sources.Offer) {
		o.add(offer{x, format})
		if security {
			fix(x.Name, x.Version)
		}
	})
}

// add adds a file. If the file is already known, it adds the other mirror's address.
func (o *offered) add(x offer) {
	key := repomd.Spec(x.Name, x.Version, x.Arch)
	i := slices.IndexFunc(o.files[key], func(known offer) bool { return known.File.SHA256 == x.File.SHA256 && known.File.Size == x.File.Size })
	if i < 0 {
		o.files[key] = append(o.files[key], x)
		return
	}
	file := &o.files[key][i].File
	for _, origin := range x.File.Origins {
		if len(file.Origins) < api.MaxContentOrigins && !slices.Contains(file.Origins, origin) {
			file.Origins = append(file.Origins, origin)
		}
	}
}

// find returns the files of a version.
func (o *offered) find(p api.PatchPackage) []offer {
	return o.files[repomd.Spec(p.Name, p.Version, p.Arch)]
}

// security reports whether an update is a security update. A scan's claim counts if the sources
// have a fix that is newer than one of the installed versions.
func (o *offered) security(x offer, claimed bool, installed []string) bool {
	if claimed && len(installed) == 0 { // a new package comes only with an update that needs it
		return true
	}
	return slices.ContainsFunc(o.fixes[x.Name], func(fix string) bool {
		return fix == x.Version || claimed && slices.ContainsFunc(installed, func(have string) bool { return x.format.Older(have, fix) })
	})
}

// sibling reports whether two packages were built together.
func (x offer) sibling(other offer) bool {
	return x.Build != "" && x.Build == other.Build
}

// related reports whether one of two packages can make the other necessary. If the package lists do not
// say, it returns true.
func (x offer) related(other offer) bool {
	return !x.format.ListsRelations && !other.format.ListsRelations || x.Source == other.Source || x.names(other) || other.names(x)
}

func (x offer) names(other offer) bool {
	return slices.ContainsFunc(slices.Concat(x.Depends, x.Breaks), func(name string) bool { return name == other.Name || slices.Contains(other.Provides, name) })
}
