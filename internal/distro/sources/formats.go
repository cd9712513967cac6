package sources

import (
	"context"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/base/secreturl"
	"redflag/internal/distro/sources/changelog"
	"redflag/internal/distro/sources/pkgversion"
	"redflag/internal/distro/sources/repomd"
)

// Formats lists the package formats. No other code chooses between them. The first one is the
// default, for example for the versions of payloads and images.
var Formats = []*Format{
	{
		Kind: api.PackageDeb, Managers: []string{"apt"}, Programs: []string{"dpkg", "dpkg-deb", "dpkg-split", "dpkg-query", "apt", "apt-get"},
		Older: pkgversion.Debian, ScansNameFiles: true, ListsRelations: true,
		Index: "Release", Root: debRoot, Freeze: freezeDeb, Offers: debOffers, Fixes: debFixes,
		KeyDirs: []string{"/usr/share/keyrings", "/etc/apt/keyrings", "/etc/apt/trusted.gpg.d"}, IsKey: isOpenPGPKey, Signer: debSigner,
		Changelogs: debChangelogs, FixedSince: (*changelog.Log).DebFixes,
	},
	{
		Kind: api.PackageRPM, Managers: []string{"dnf", "zypper"}, Programs: []string{"rpm", "dnf", "zypper"},
		Older: pkgversion.RPM,
		Index: repomd.IndexPath, Root: rpmRoot, Freeze: freezeRPM, Offers: rpmOffers, Fixes: rpmFixes,
		KeyDirs: []string{"/etc/pki/rpm-gpg"}, IsKey: isOpenPGPKey, Signer: rpmSigner,
		Changelogs: rpmChangelogs, FixedSince: (*changelog.Log).RPMFixes,
	},
}

// Format describes one kind of package, and the package sources that offer it.
type Format struct {
	Kind api.PackageKind
	// Managers are the package managers, as scans name them.
	Managers []string
	// Programs are the names of the managers' own processes. Any other child is a package's script.
	Programs []string
	// Older compares two versions.
	Older pkgversion.Order
	// ScansNameFiles is true if a scan includes the URL and the hash of each update. Otherwise only the
	// indexes have them.
	ScansNameFiles bool
	// ListsRelations is true if Offers reports which packages depend on or break each other.
	ListsRelations bool

	// Index is the suffix of an index's URL.
	Index string
	// Root returns the URL below which the source of an index has its packages.
	Root func(index string) string
	// Freeze fetches an index with its signature and its package lists. lists maps the name of each list
	// in use to some of the machines that use it. skipped are the lists that the source lacks.
	Freeze func(ctx context.Context, m Mirror, url string, lists map[string][]string) (_ api.FrozenIndex, skipped []api.SkippedSource, _ error)
	// Offers calls each for every package in a frozen index. It refuses a list that the index does not
	// name, because the sender of the index and the list may have replaced the list.
	Offers func(index *api.FrozenIndex, open Open, each func(Offer)) error
	// Fixes calls each for every version that a frozen index marks as a security update. all is true if
	// the source has only security updates.
	Fixes func(index *api.FrozenIndex, open Open, each func(name, version string)) (all bool, err error)

	// KeyDirs are the directories in which distributions keep the keys of their sources.
	KeyDirs []string
	// IsKey reports whether a file has a key that Signer can use.
	IsKey func(file []byte) bool
	// Signer returns the signer of a frozen index, or an error if the signature is invalid.
	Signer func(index *api.FrozenIndex, open Open, keys Keys) (Signer, error)

	// Changelogs returns a function that reads the changelogs of updates, reading each file only once.
	// all are the updates of this format that machines lack. due names the packages whose changelogs are needed.
	Changelogs func(files Files, all []*Update, due map[string]bool) ReadChangelog
	// FixedSince returns what a package fixes for a machine that has the installed version.
	FixedSince func(log *changelog.Log, installed string) api.Fixes
}

// OfKind returns the format of a kind of package.
func OfKind(kind api.PackageKind) *Format {
	return find(func(f *Format) bool { return f.Kind == kind })
}

// OfManager returns the format of the packages that a package manager installs.
func OfManager(name string) *Format {
	return find(func(f *Format) bool { return slices.Contains(f.Managers, name) })
}

// OfIndex returns the format of the package source whose index is at url.
func OfIndex(url string) *Format {
	return find(func(f *Format) bool { return strings.HasSuffix(url, f.Index) })
}

// WithoutQuery returns the URL of an index without a token. A stored scan can have the query of a
// repository, before the path of the index.
func WithoutQuery(url string) string {
	if !strings.Contains(url, "?") {
		return url
	}
	return strings.TrimRight(secreturl.Redact(url), "/") + "/" + OfIndex(url).Index
}

func find(matches func(*Format) bool) *Format {
	return Formats[max(0, slices.IndexFunc(Formats, matches))]
}

// Kinds returns the kinds of software that an inventory can have.
func Kinds() (kinds []api.PackageKind) {
	for _, f := range Formats {
		kinds = append(kinds, f.Kind)
	}
	return append(kinds, api.PackageImage, api.PackagePayload)
}
