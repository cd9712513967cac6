package apt

import (
	"context"
	"io"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"redflag/agent/host/process"
	"redflag/api"
	"redflag/internal/base/secreturl"
)

// aptVersion is a version of a package in apt's lists.
type aptVersion struct{ name, arch, version string }

// aptFile is the file that has a version of a package.
type aptFile struct {
	URL    string // empty for a file that no host serves, such as one on a DVD
	SHA256 string
	Size   int64
}

// files returns the files that an upgrade of everything needs. apt would leave out those that
// its cache has, therefore it gets an empty one. It downloads nothing.
func (m *Manager) files(ctx context.Context) (map[aptVersion]aptFile, error) {
	out, err := process.Ask(ctx, process.Question{Argv: m.distUpgrade("--quiet=2", "--print-uris", "--allow-change-held-packages", "--allow-downgrades", "--allow-unauthenticated", "-o", "Acquire::ForceHash=sha256", "-o", "Dir::Cache::archives=/nonexistent/")})
	if err != nil {
		return nil, err
	}
	return parseFiles(strings.NewReader(out))
}

// parseFiles reads the output of --print-uris, whose lines of interest are
//
//	'URL' NAME_VERSION_ARCH.deb SIZE SHA256:HASH
func parseFiles(r io.Reader) (map[aptVersion]aptFile, error) {
	files := map[aptVersion]aptFile{}
	err := process.Lines(r, func(line string) {
		address, rest, ok := strings.Cut(strings.TrimPrefix(line, "'"), "' ")
		fields := strings.Fields(rest)
		if !ok || len(fields) != 3 {
			return
		}
		version, ok := versionOf(fields[0])
		size, err := strconv.ParseInt(fields[1], 10, 64)
		if err != nil || size < 0 || !ok {
			return
		}
		sum, _ := strings.CutPrefix(fields[2], "SHA256:")
		files[version] = aptFile{URL: webAddress(address), SHA256: sum, Size: size}
	})
	return files, err
}

// webAddress returns the URL from which nodes would fetch what apt has at an address, or "" if there is none.
func webAddress(address string) string {
	if u, err := secreturl.Parse(resolve(address)); err == nil && u.IsHTTP() {
		return u.String()
	}
	return ""
}

// versionOf reads the name under which apt saves a package.
func versionOf(file string) (v aptVersion, ok bool) {
	parts := strings.Split(strings.TrimSuffix(file, ".deb"), "_")
	if len(parts) != 3 {
		return v, false
	}
	for i, p := range parts {
		var err error
		if parts[i], err = url.PathUnescape(p); err != nil {
			return v, false
		}
	}
	return aptVersion{name: parts[0], version: parts[1], arch: variant.ReplaceAllString(parts[2], "$1")}, true
}

// variant matches a variant of an architecture, such as amd64v3. apt has it in the names of files and lists, and the
// architecture itself everywhere else.
var variant = regexp.MustCompile(`(\d)v\d[\d.]*`)

// Indexes returns the signed indexes of the machine's sources that name lists of packages.
func (m *Manager) Indexes(ctx context.Context) ([]api.PackageIndex, error) {
	out, err := process.Ask(ctx, process.Question{Argv: m.call("indextargets", "--format", "$(BASE_URI) $(METAKEY) $(SOURCESENTRY)", "Created-By: Packages")})
	if err != nil {
		return nil, err
	}
	return parseIndexes(strings.NewReader(out))
}

// parseIndexes reads lines of the form "BASE LIST ENTRY". Lists with the same base are in one index.
func parseIndexes(r io.Reader) ([]api.PackageIndex, error) {
	var out []api.PackageIndex
	err := process.Lines(r, func(line string) {
		base, list, ok := strings.Cut(line, " ")
		list, entry, _ := strings.Cut(list, " ")
		address := webAddress(base)
		if !ok || address == "" {
			return
		}
		address = strings.TrimSuffix(address, "/") + "/InRelease"
		i := slices.IndexFunc(out, func(x api.PackageIndex) bool { return x.URL == address })
		if i < 0 {
			i, out = len(out), append(out, api.PackageIndex{URL: address, Unchecked: needsNoSignature(entry)})
		}
		if !slices.Contains(out[i].Lists, list) {
			out[i].Lists = append(out[i].Lists, list)
		}
	})
	return out, err
}

// schemesInUse returns the Schemes that the machine's sources use.
func schemesInUse(ctx context.Context) []string {
	out, err := process.Ask(ctx, process.Question{Argv: []string{"apt-get", "indextargets", "--format", "$(URI)", "Created-By: Packages"}})
	if err != nil {
		return Schemes
	}
	return slices.DeleteFunc(slices.Clone(Schemes), func(scheme string) bool {
		return !strings.HasPrefix(out, scheme+"://") && !strings.Contains(out, "\n"+scheme+"://")
	})
}
