package sources

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/distro/sources/repomd"
)

// signatureSuffix is appended to the URL of an index to get its signature. Not all repositories are signed.
const signatureSuffix = ".asc"

// ZypperLists stands, among the lists in use, for all those that zypper reads and dnf does not.
const ZypperLists = "susedata"

func rpmRoot(index string) string { return strings.TrimSuffix(index, repomd.IndexPath) }

// freezeRPM fetches as much of the metadata as dnf and zypper need. The signature is stored as the last list.
func freezeRPM(ctx context.Context, m Mirror, url string, lists map[string][]string) (out api.FrozenIndex, _ []api.SkippedSource, err error) {
	if out.Content, err = m.Latest(ctx, url); err != nil {
		return out, nil, err
	}
	index, err := parse(m.Content, out.Content, repomd.ReadIndex)
	if err != nil {
		return out, nil, err
	}
	files := index.Used()
	if files == nil {
		return out, nil, fmt.Errorf("%w: it has no list of packages", repomd.ErrIndex)
	}
	for i, f := range slices.Concat(files, index.ForZypper()) {
		list, err := keepRPMList(ctx, m, f, rpmRoot(url))
		if i >= len(files) && lists[ZypperLists] == nil && api.CodeOf(err) == api.CodeNotFound { // a mirror for dnf may leave it out
			continue
		}
		if err != nil {
			return out, nil, listError(f.At(rpmRoot(url)), err)
		}
		out.Lists = append(out.Lists, list)
	}
	if signature, err := m.Latest(ctx, url+signatureSuffix); err == nil {
		out.Lists = append(out.Lists, signature)
	}
	return out, nil, nil
}

func keepRPMList(ctx context.Context, m Mirror, f repomd.File, root string) (api.Content, error) {
	if f.SHA512 != "" {
		return m.Identify(ctx, f.At(root), f.SHA512)
	}
	return f.At(root), m.Keep(ctx, f.At(root))
}

// frozenSum returns the SHA-256 of a file of a frozen index, or "" if no list has the SHA-512 that the index states.
func frozenSum(index *api.FrozenIndex, f repomd.File, open Open) string {
	for _, l := range index.Lists {
		if f.SHA512 != "" && l.Size == f.Size {
			if _, err := parse(open, l, func(r io.Reader) (any, error) { return nil, f.Check(r) }); err == nil {
				return l.SHA256
			}
		}
	}
	return f.SHA256
}

// readRPMLists calls read with the lists of one kind.
func readRPMLists(index *api.FrozenIndex, kind string, open Open, read func(io.Reader) error) error {
	url := index.Origins[0]
	parsed, err := parse(open, index.Content, repomd.ReadIndex)
	if err != nil {
		return fmt.Errorf("%s: %w", url, err)
	}
	named := map[string]bool{}
	for _, l := range index.Lists {
		if slices.Equal(l.Origins, []string{url + signatureSuffix}) {
			named[l.SHA256] = false
		}
	}
	for _, f := range parsed.Files {
		sum := frozenSum(index, f, open)
		named[sum] = named[sum] || f.Kind == kind
	}
	return readLists(url, index.Lists, named, open, read)
}

func rpmOffers(index *api.FrozenIndex, open Open, each func(Offer)) error {
	root := rpmRoot(index.Origins[0])
	return readRPMLists(index, repomd.KindPrimary, open, func(r io.Reader) error {
		return repomd.Packages(r, func(p repomd.Package) { // the name of a source RPM includes its version
			each(Offer{Name: p.Name, Arch: p.Arch, Version: p.Version, Source: p.Source, Build: p.Source, File: p.At(root), SHA512: p.SHA512})
		})
	})
}

func rpmFixes(index *api.FrozenIndex, open Open, each func(name, version string)) (all bool, err error) {
	return isSecurity(index.Origins[0]), readRPMLists(index, repomd.KindUpdateinfo, open, func(r io.Reader) error {
		return repomd.Advisories(r, func(a *repomd.Advisory) {
			for _, p := range a.Packages {
				if a.Security {
					each(p.Name, p.Version)
				}
			}
		})
	})
}

func rpmSigner(index *api.FrozenIndex, open Open, keys Keys) (Signer, error) {
	signature := index.Signature
	if i := slices.IndexFunc(index.Lists, func(c api.Content) bool {
		return len(c.Origins) > 0 && strings.HasSuffix(c.Origins[0], repomd.IndexPath+signatureSuffix)
	}); i >= 0 && signature == nil {
		signature = &index.Lists[i]
	}
	return detachedSigner(index, signature, open, keys)
}
