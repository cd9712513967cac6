package drafting

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"redflag/api"
	"redflag/internal/distro/sources"
	"redflag/internal/distro/sources/bounded"
	"redflag/internal/distro/sources/repomd"
)

// offered holds the packages of the frozen package sources, as read by the operator's machine. It has only
// the packages that were asked for, because sources can be very large.
type offered struct {
	indexes []api.FrozenIndex
	open    sources.Open
	loaded  map[string]bool // by package name
	kept    *bounded.Limit
	// files holds every file of a version: two vendors, or two releases, can build the same version.
	files map[string][]offer
	// fixes holds the versions that the sources mark as security updates, by package name.
	fixes map[string][]string
}

type offer struct {
	sources.Offer

	format *sources.Format
}

// maxBuilds is the number of different files that the sources may have for one version.
const maxBuilds = api.MaxPatchIndexes

func newOffered(indexes []api.FrozenIndex, open sources.Open) *offered {
	return &offered{indexes: indexes, open: open, loaded: map[string]bool{}, kept: bounded.Kept(), files: map[string][]offer{}, fixes: map[string][]string{}}
}

// load adds all versions of the packages with these names. It reads the sources unless it knows each name.
func (o *offered) load(names map[string]bool) error {
	maps.DeleteFunc(names, func(name string, _ bool) bool { return o.loaded[name] })
	maps.Copy(o.loaded, names)
	for i := 0; i < len(o.indexes) && len(names) > 0; i++ {
		if err := o.read(&o.indexes[i], names); err != nil {
			return fmt.Errorf("read a repository: %w", err)
		}
	}
	return nil
}

// read adds the packages with these names from one source.
func (o *offered) read(index *api.FrozenIndex, names map[string]bool) error {
	format := sources.OfIndex(index.Origins[0])
	fix := func(name, version string) {
		if names[name] && o.kept.Use(bounded.Size(version)) == nil {
			o.fixes[name] = append(o.fixes[name], version)
		}
	}
	security, _ := format.Fixes(index, o.open, fix) // damaged advisories are not fatal: Draft.NoFix lists the affected updates
	var refused error
	err := format.Offers(index, o.open, func(x sources.Offer) {
		if !names[x.Name] || refused != nil {
			return
		}
		if refused = o.add(offer{x, format}); security {
			fix(x.Name, x.Version)
		}
	})
	if refused = cmp.Or(refused, o.kept.Err()); refused != nil {
		return api.Errorf(api.CodeTooLarge, "%s: %v", index.Origins[0], refused).WithHint("approve for the machines without this source, with --to")
	}
	return err
}

// add adds a file. If the file is already known, it adds the other mirror's address.
func (o *offered) add(x offer) error {
	key := repomd.Spec(x.Name, x.Version, x.Arch)
	i := slices.IndexFunc(o.files[key], func(known offer) bool {
		return known.File.SHA256 == x.File.SHA256 && known.SHA512 == x.SHA512 && known.File.Size == x.File.Size
	})
	if i < 0 {
		if o.files[key] = append(o.files[key], x); len(o.files[key]) > maxBuilds {
			return fmt.Errorf("%s %w of %d different files", key, bounded.ErrExceeded, maxBuilds)
		}
		return o.kept.Use(x.Memory())
	}
	if known := &o.files[key][i]; x.Phased != nil && (known.Phased == nil || *x.Phased < *known.Phased) {
		known.Phased = x.Phased
	}
	file := &o.files[key][i].File
	for _, origin := range x.File.Origins {
		if len(file.Origins) < api.MaxContentOrigins && !slices.Contains(file.Origins, origin) {
			file.Origins = append(file.Origins, origin)
		}
	}
	return nil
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
