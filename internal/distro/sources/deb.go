package sources

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"path"
	"reflect"
	"slices"
	"strings"

	"github.com/ProtonMail/go-crypto/openpgp/clearsign"

	"redflag/api"
	"redflag/internal/distro/sources/changelog"
)

// freezeDeb skips lists that the source lacks, unless all are missing: mirrors leave out architectures,
// and a missing list that one machine names must not make the source unusable for the other machines.
func freezeDeb(ctx context.Context, m Mirror, url string, lists map[string][]string) (out api.FrozenIndex, skipped []api.SkippedSource, err error) {
	base := url[:strings.LastIndexByte(url, '/')+1]
	if out, err = fetchRelease(ctx, m, url, base); err != nil {
		return out, nil, err
	}
	release, err := parse(m.Content, out.Content, ReadRelease)
	if err != nil {
		return out, nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(lists)) {
		if path.Base(name) != "Packages" {
			continue
		}
		list, problem := keepFirst(ctx, m, release.Forms(base, name))
		if out.Lists = append(out.Lists, list...); problem != nil {
			skipped, err = append(skipped, api.SkippedSource{URL: base + name, Reason: problem.Error(), Agents: lists[name]}), problem
		}
	}
	if len(out.Lists) == 0 {
		return out, nil, err
	}
	return out, skipped, nil
}

// keepFirst fetches the first form of a list that the source has, and returns only that form.
func keepFirst(ctx context.Context, m Mirror, forms []api.Content) (_ []api.Content, err error) {
	for form := range slices.Chunk(forms, 1) {
		if err = listError(form[0], m.Keep(ctx, form[0])); err == nil {
			return form, nil
		}
	}
	return nil, err
}

// fetchRelease fetches the InRelease at url. Like apt, it falls back to Release and Release.gpg.
func fetchRelease(ctx context.Context, m Mirror, url, base string) (out api.FrozenIndex, err error) {
	if out.Content, err = m.Latest(ctx, url); api.CodeOf(err) != api.CodeNotFound {
		return out, err
	}
	release, problem := m.Latest(ctx, base+"Release")
	if problem != nil {
		return out, err
	}
	out.Content = release
	signature, err := m.Latest(ctx, base+"Release.gpg")
	if api.CodeOf(err) == api.CodeNotFound {
		return out, nil
	}
	out.Signature = &signature
	return out, err
}

func debOffers(index *api.FrozenIndex, open Open, each func(Offer)) error {
	url := index.Origins[0]
	release, err := parse(open, index.Content, ReadRelease)
	if err != nil {
		return fmt.Errorf("%s: %w", url, err)
	}
	named := map[string]bool{}
	for _, f := range release.files {
		named[f.SHA256] = true
	}
	return readLists(url, index.Lists, named, open, func(r io.Reader) error {
		return readList(r, func(p Package) {
			each(Offer{
				Name: p.Name, Arch: p.Arch, Version: p.Version, Source: p.Source, Build: p.Source + " " + p.Version,
				Depends: p.Depends, Breaks: p.Breaks, Provides: p.Provides, Variant: p.Variant, Phased: p.Phased,
				File: api.Content{SHA256: p.SHA256, Size: p.Size, Origins: urls(url, p.File)},
			})
		})
	})
}

// debFixes reports no individual versions, because security updates come from separate package sources.
func debFixes(index *api.FrozenIndex, open Open, _ func(name, version string)) (all bool, err error) {
	release, err := parse(open, index.Content, ReadRelease)
	return err == nil && isSecurity(release.Origin+" "+release.Label+" "+release.Suite+" "+release.Codename), err
}

func debSigner(index *api.FrozenIndex, open Open, keys Keys) (Signer, error) {
	url := index.Origins[0]
	if !strings.HasSuffix(url, "/InRelease") {
		return detachedSigner(index, index.Signature, open, keys)
	}
	signed, err := parse(open, index.Content, readSigned)
	if err != nil {
		return Signer{}, err
	}
	return InReleaseSigner(url, signed, keys)
}

// InReleaseSigner returns the signer of the InRelease from url, or an error if its signature is wrong.
func InReleaseSigner(url string, signed []byte, keys Keys) (Signer, error) {
	block, rest := clearsign.Decode(signed)
	if block == nil || len(bytes.TrimSpace(rest)) > 0 || !bytes.HasPrefix(signed, []byte("-----BEGIN PGP SIGNED MESSAGE-----")) {
		return Signer{}, api.Errorf(api.CodeInvalid, "%s is not a signed index", url)
	}
	signature, err := io.ReadAll(block.ArmoredSignature.Body)
	if err != nil {
		return Signer{}, fmt.Errorf("%s: %w", url, err)
	}
	return openPGPSigner(url, block.Bytes, signature, keys)
}

// maxLinks is the maximum number of links to other packages that are followed to find a changelog.
const maxLinks = 3

// debLogs reads the changelogs in Debian packages.
type debLogs struct {
	files Files
	all   []*Update
	logs  map[string]*changelog.Log // by the SHA-256 of the package
}

func debChangelogs(files Files, all []*Update, _ map[string]bool) ReadChangelog {
	d := &debLogs{files: files, all: all, logs: map[string]*changelog.Log{}}
	return func(ctx context.Context, u *Update) (*changelog.Log, error) { return d.read(ctx, u, maxLinks) }
}

// read reads a Debian package. If its changelog is a link to another package of the same
// source, the package depends on the linked package, which is therefore also among the updates. It must come
// from the same archive, because another one can have its own build of that version.
func (d *debLogs) read(ctx context.Context, u *Update, links int) (log *changelog.Log, err error) {
	if log = d.logs[u.SHA256]; log == nil {
		err = d.files.Read(ctx, u.File(), u.Security, func(r io.Reader) (err error) {
			log, err = changelog.ReadDeb(r)
			return err
		})
		if err != nil {
			return nil, err
		}
		d.logs[u.SHA256] = log
	}
	switch source, prefix, meta := log.UbuntuKernel(); {
	case links == 0:
	case meta: // after an error the log says that it is incomplete, and is read again
		log.Kernel, _ = d.follow(ctx, u, links-1,
			func(name string) bool { return strings.HasPrefix(name, prefix) },
			func(l *changelog.Log) bool { return l.Source == source })
	case len(log.Entries) == 0:
		log.Entries, err = d.follow(ctx, u, links-1,
			func(name string) bool { return name == log.Link },
			func(l *changelog.Log) bool { return l.Source == log.Source && l.SourceVersion == log.SourceVersion })
	}
	return log, err
}

// follow returns the entries of another update, chosen by its name and its log. Any scan can name an address in the
// same archive, so there are none if two builds differ, or if one that may differ cannot be read.
// The linked update still has its own.
func (d *debLogs) follow(ctx context.Context, u *Update, links int, named func(string) bool, fits func(*changelog.Log) bool) (_ []changelog.Entry, err error) {
	var found *changelog.Log
	unread := map[string]bool{} // by version
	for _, other := range d.all {
		if !named(other.Name) || other == u || !sameArchive(u, other) {
			continue
		}
		switch linked, problem := d.read(ctx, other, links); {
		case problem != nil:
			err, unread[other.Candidate] = problem, true
		case !fits(linked) || len(linked.Entries) == 0:
		case found != nil && !reflect.DeepEqual(found.Entries, linked.Entries):
			return nil, nil
		default:
			found = linked
		}
	}
	switch {
	case found == nil:
		return nil, err
	case unread[u.Candidate] || unread[found.Version]:
		return nil, nil
	}
	return found.Entries, nil
}

// sameArchive reports whether an archive has the files of both updates.
func sameArchive(a, b *Update) bool {
	archives := map[string]bool{}
	for _, url := range a.URLs {
		archives[archiveOf(url)] = true
	}
	return slices.ContainsFunc(b.URLs, func(url string) bool { return archives[archiveOf(url)] })
}

// archiveOf returns the part of a package's URL before the pool, or the directory if there is no pool.
func archiveOf(url string) string {
	if archive, _, ok := strings.Cut(url, "/pool/"); ok {
		return archive
	}
	return path.Dir(url)
}
