// Package sources reads what the package sources of machines offer: their signed indexes, and
// the lists of packages that these name. It knows the form for apt, and repomd that for dnf.
//
// It must never decide whom to trust: the machine's package manager does that, and the operator
// when approving updates.
package sources

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/sources/repomd"
)

// Open returns a file of a package source. The caller closes it.
type Open func(c api.Content) (io.ReadCloser, error)

// Offer is a package that a package source has, with its file.
type Offer struct {
	Name, Arch, Version string
	// Source is the source package from which this one was built, if the list says so.
	Source string
	File   api.Content
	// Depends, Breaks and Provides are as in Package. Only lists for apt have them.
	Depends, Breaks, Provides []string
}

// Offers calls each with the packages that a frozen index has. It returns an error if a list is
// not one that the index names: whoever has sent both may have replaced the list.
func Offers(index *api.FrozenIndex, open Open, each func(Offer)) error {
	if len(index.Origins) == 0 {
		return api.Errorf(api.CodeInvalid, "index %s has no address", index.SHA256)
	}
	url := index.Origins[0]
	named, err := lists(index, open)
	if err != nil {
		return fmt.Errorf("%s: %w", url, err)
	}
	repository, forDnf := strings.CutSuffix(url, repomd.IndexPath)
	for _, l := range index.Lists {
		kind, ok := named[l.SHA256]
		if !ok && forDnf && slices.Equal(l.Origins, []string{url + ".asc"}) { // the signature of the index
			continue
		}
		if !ok {
			return api.Errorf(api.CodeInvalid, "%s does not name the list with SHA-256 %s", url, l.SHA256)
		}
		if forDnf && kind != repomd.KindPrimary {
			continue
		}
		if err := readFile(l, open, func(r io.Reader) error {
			if forDnf {
				return repomd.Packages(r, func(p repomd.Package) {
					each(Offer{Name: p.Name, Arch: p.Arch, Version: p.Version, Source: p.Source, File: p.At(repository)})
				})
			}
			return readList(r, func(p Package) {
				each(Offer{
					Name: p.Name, Arch: p.Arch, Version: p.Version, Source: p.Source, Depends: p.Depends, Breaks: p.Breaks, Provides: p.Provides,
					File: api.Content{SHA256: p.SHA256, Size: p.Size, Origins: urls(url, p.File)},
				})
			})
		}); err != nil {
			return fmt.Errorf("%s: %w", url, err)
		}
	}
	return nil
}

func readFile(list api.Content, open Open, read func(io.Reader) error) error {
	r, err := open(list)
	if err != nil {
		return err
	}
	defer r.Close()
	return read(r)
}

// lists returns the kinds of the files that an index names, by SHA-256. For apt all are lists of
// packages.
func lists(index *api.FrozenIndex, open Open) (map[string]string, error) {
	r, err := open(index.Content)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	out := map[string]string{}
	if strings.HasSuffix(index.Origins[0], repomd.IndexPath) {
		parsed, err := repomd.ReadIndex(r)
		if err != nil {
			return nil, err
		}
		for _, f := range parsed.Files {
			out[f.SHA256] = f.Kind
		}
		return out, nil
	}
	release, err := ReadRelease(r)
	if err != nil {
		return nil, err
	}
	for _, f := range release.files {
		out[f.SHA256] = ""
	}
	return out, nil
}

// Fixes calls each with the versions that a frozen index calls security updates: those in the
// advisories of a repository for dnf. all says that the whole source is one of security updates.
func Fixes(index *api.FrozenIndex, open Open, each func(name, version string)) (all bool, err error) {
	if !strings.HasSuffix(index.Origins[0], repomd.IndexPath) {
		err = readFile(index.Content, open, func(r io.Reader) error {
			release, err := ReadRelease(r)
			all = err == nil && isSecurity(release.Origin+" "+release.Label+" "+release.Suite+" "+release.Codename)
			return err
		})
		return all, err
	}
	named, err := lists(index, open)
	if i := slices.IndexFunc(index.Lists, func(l api.Content) bool { return named[l.SHA256] == repomd.KindUpdateinfo }); i >= 0 {
		err = readFile(index.Lists[i], open, func(r io.Reader) error {
			return repomd.Advisories(r, func(a *repomd.Advisory) {
				for _, p := range a.Packages {
					if a.Security {
						each(p.Name, p.Version)
					}
				}
			})
		})
	}
	return isSecurity(index.Origins[0]), err
}

func isSecurity(name string) bool { return strings.Contains(strings.ToLower(name), "security") }
