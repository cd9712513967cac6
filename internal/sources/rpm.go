package sources

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/sources/repomd"
)

// signatureSuffix is appended to the URL of an index to get its signature. Not all repositories are signed.
const signatureSuffix = ".asc"

func rpmRoot(index string) string { return strings.TrimSuffix(index, repomd.IndexPath) }

// freezeRPM fetches as much of the metadata as dnf needs. The signature is stored as the last list.
func freezeRPM(ctx context.Context, m Mirror, url string, _ map[string][]string) (out api.FrozenIndex, _ []api.SkippedSource, err error) {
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
	for _, f := range files {
		out.Lists = append(out.Lists, f.At(rpmRoot(url)))
	}
	if err := keepLists(ctx, m, out.Lists); err != nil {
		return out, nil, err
	}
	if signature, err := m.Latest(ctx, url+signatureSuffix); err == nil {
		out.Lists = append(out.Lists, signature)
	}
	return out, nil, nil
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
		named[f.SHA256] = f.Kind == kind
	}
	return readLists(url, index.Lists, named, open, read)
}

func rpmOffers(index *api.FrozenIndex, open Open, each func(Offer)) error {
	root := rpmRoot(index.Origins[0])
	return readRPMLists(index, repomd.KindPrimary, open, func(r io.Reader) error {
		return repomd.Packages(r, func(p repomd.Package) { // the name of a source RPM includes its version
			each(Offer{Name: p.Name, Arch: p.Arch, Version: p.Version, Source: p.Source, Build: p.Source, File: p.At(root)})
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
