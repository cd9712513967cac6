// Package sources knows the package formats, such as deb and RPM: the order of their versions, and
// the indexes, signatures and changelogs of their package sources. Formats has one row for each.
//
// It must never decide which source to trust: the machine's package manager decides, and so does the operator
// when approving updates. It opens no connection: callers provide the files.
package sources

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/distro/sources/bounded"
	"redflag/internal/distro/sources/changelog"
)

// Open returns a file of a package source. The caller closes it.
type Open func(c api.Content) (io.ReadCloser, error)

// Offer is a package that a package source has, with its file.
type Offer struct {
	Name, Arch, Version string
	// Source is the source package from which this one was built, if the list says so.
	Source string
	// Build is equal for packages that were built together, and empty if that is not known.
	Build string
	File  api.Content
	// SHA512 is set instead of File.SHA256 if the source states that. See Mirror.Identify.
	SHA512 string
	// Depends, Breaks and Provides are as in Package. See Format.ListsRelations.
	Depends, Breaks, Provides []string
	// Variant is that of Arch for which the file is built, such as amd64v3, or "".
	Variant string
	// Phased is the percentage of machines to which the distribution gives the update so far; nil for all. At 0 it has
	// stopped the update.
	Phased *int
}

// Memory estimates the bytes that a reader needs to keep the offer.
func (o *Offer) Memory() int {
	return bounded.Size(o.Name, o.Arch, o.Version, o.Source, o.Build, o.Variant, o.File.SHA256, o.SHA512) + bounded.Size(o.File.Origins...) +
		bounded.Size(o.Depends...) + bounded.Size(o.Breaks...) + bounded.Size(o.Provides...)
}

// Offers is Format.Offers for an index of any format.
func Offers(index *api.FrozenIndex, open Open, each func(Offer)) error {
	if len(index.Origins) == 0 {
		return api.Errorf(api.CodeInvalid, "index %s has no address", index.SHA256)
	}
	return OfIndex(index.Origins[0]).Offers(index, open, each)
}

// Root is Format.Root for an index of any format.
func Root(index string) string { return OfIndex(index).Root(index) }

// Mirror fetches and stores the files of package sources.
type Mirror interface {
	// Latest fetches the file that is at url now.
	Latest(ctx context.Context, url string) (api.Content, error)
	// Keep fetches a file whose hash is known.
	Keep(ctx context.Context, c api.Content) error
	// Identify fetches a file of which the SHA-512 is known, and returns c with its SHA-256.
	Identify(ctx context.Context, c api.Content, sha512 string) (api.Content, error)
	// Content opens a file that was fetched.
	Content(c api.Content) (io.ReadCloser, error)
}

// errUpdating is returned for a mirror whose index is newer than its lists.
var errUpdating = api.Errorf(api.CodeUnavailable, "the upstream repository is being updated: a list that its index names is missing. Try again in a few minutes")

// listError explains why a list was not fetched. It returns nil for nil.
func listError(list api.Content, err error) error {
	switch {
	case err == nil:
		return nil
	case api.CodeOf(err) == api.CodeNotFound:
		return errUpdating
	}
	return fmt.Errorf("%s: %w", list.Origins[len(list.Origins)-1], err)
}

// Update is a version of a package that machines lack.
type Update struct {
	api.PackageUpdate

	// URLs are the URLs of the file if scans name it, and otherwise the URLs of the machines' indexes.
	URLs []string
}

// File returns the file of an update, for formats whose scans name the file.
func (u *Update) File() api.Content {
	return api.Content{SHA256: u.SHA256, Size: u.Size, Origins: u.URLs}
}

// Files provides the files from which changelogs are read, within the limits of a node.
type Files interface {
	// Latest fetches the file that is at url now.
	Latest(ctx context.Context, url string) (api.Content, error)
	// Identify is Mirror.Identify within the limits of Read.
	Identify(ctx context.Context, c api.Content, sha512 string, anySize bool) (api.Content, error)
	// Read calls read with a file. It fetches a large file only if anySize is set.
	Read(ctx context.Context, c api.Content, anySize bool, read func(io.Reader) error) error
}

// ReadChangelog returns the changelog of an update.
type ReadChangelog func(ctx context.Context, u *Update) (*changelog.Log, error)

// parse returns the result of read for a file.
func parse[T any](open Open, c api.Content, read func(io.Reader) (T, error)) (parsed T, err error) {
	r, err := open(c)
	if err != nil {
		return parsed, err
	}
	defer r.Close()
	return read(r)
}

// readLists calls read for the lists of an index. named maps the SHA-256 of each file that the index
// names to whether the file should be read. Any other list is refused.
func readLists(url string, lists []api.Content, named map[string]bool, open Open, read func(io.Reader) error) error {
	for _, l := range lists {
		wanted, ok := named[l.SHA256]
		if !ok {
			return api.Errorf(api.CodeInvalid, "%s does not name the list with SHA-256 %s", url, l.SHA256)
		}
		if !wanted {
			continue
		}
		if _, err := parse(open, l, func(r io.Reader) (any, error) { return nil, read(r) }); err != nil {
			return fmt.Errorf("%s: %w", url, err)
		}
	}
	return nil
}

func isSecurity(name string) bool { return strings.Contains(strings.ToLower(name), "security") }

// Lacks reports whether the HTTP status of a source says that it does not have a file.
func Lacks(status int) bool { return status == http.StatusNotFound || status == http.StatusGone }

// Refuses reports whether the HTTP status of a source denies a file to its caller, as after the end of a subscription.
// A retry would get the same answer.
func Refuses(status int) bool {
	return slices.Contains([]int{http.StatusUnauthorized, http.StatusPaymentRequired, http.StatusForbidden, http.StatusUnavailableForLegalReasons}, status)
}
