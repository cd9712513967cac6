package ceremony

import (
	"slices"
	"strings"

	debian "github.com/knqyf263/go-deb-version"

	"redflag/api"
	"redflag/repomd"
	"redflag/sources"
)

// offered has the packages of the frozen package sources, as the operator's machine has read them.
type offered struct {
	// files has each file of a version: two vendors, or two releases, can build the same one.
	files map[string][]offer
	// fixes has the versions in sources of security updates, by the name of the package.
	fixes map[string][]string
}

type offer struct {
	sources.Offer

	rpm bool
}

func newOffered() *offered {
	return &offered{files: map[string][]offer{}, fixes: map[string][]string{}}
}

// read adds the packages of a source.
func (o *offered) read(index *api.FrozenIndex, open sources.Open) error {
	rpm := strings.HasSuffix(index.Origins[0], repomd.IndexPath)
	security := !rpm && isSecurity(index, open)
	return sources.Offers(index, open, func(x sources.Offer) {
		o.add(offer{x, rpm})
		if security {
			o.fixes[x.Name] = append(o.fixes[x.Name], x.Version)
		}
	})
}

func isSecurity(index *api.FrozenIndex, open sources.Open) bool {
	r, err := open(index.Content)
	if err != nil {
		return false // sources.Offers returns the same error
	}
	defer r.Close()
	release, err := sources.ReadRelease(r)
	return err == nil && release.Security()
}

// add adds a file, or another mirror's address of a known one.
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
	if x.rpm || claimed && len(installed) == 0 { // a new package comes only with an update that needs it
		return claimed
	}
	return slices.ContainsFunc(o.fixes[x.Name], func(fix string) bool {
		return fix == x.Version || claimed && slices.ContainsFunc(installed, func(have string) bool { return older(have, fix) })
	})
}

func older(a, b string) bool {
	first, err := debian.NewVersion(a)
	second, err2 := debian.NewVersion(b)
	return err == nil && err2 == nil && first.LessThan(second)
}

// sibling reports whether two packages were built together.
func (x offer) sibling(other offer) bool {
	return x.Source != "" && x.Source == other.Source && (x.rpm || x.Version == other.Version) // the name of a source RPM has the version
}

// related reports whether one of two packages can make the other necessary. For RPM packages that
// is not known.
func (x offer) related(other offer) bool {
	return x.rpm && other.rpm || x.Source == other.Source || x.names(other) || other.names(x)
}

func (x offer) names(other offer) bool {
	return slices.ContainsFunc(slices.Concat(x.Depends, x.Breaks), func(name string) bool { return name == other.Name || slices.Contains(other.Provides, name) })
}
