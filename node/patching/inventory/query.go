package inventory

import (
	"cmp"
	"net/http"
	"path"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/distro/sources"
	"redflag/internal/distro/sources/pkgversion"
	"redflag/node/web"
)

// query selects machines and packages. Empty fields select all.
type query struct {
	selector       api.Selector
	kind           api.PackageKind
	name, source   string // patterns
	version, below string
	after          string
	limit          int

	// found holds the selected packages. selected holds them by dictionary and position, with nil for
	// the others, so that each package is compared once instead of once per machine.
	found    map[api.Package]*api.PackageUse
	selected map[string][]*api.PackageUse
}

// The keys of api.PackageList.Incomplete.
const (
	notScanned      = "not_scanned"
	noManager       = "no_package_manager"
	noRecentScan    = "no_recent_scan"
	cut             = "cut"
	noSourceVersion = "no_source_version"
	noTag           = "no_tag"
)

// doubts are the reasons why a machine's list may not answer a query.
type doubts struct{ cut, noSourceVersion, noTag bool }

func queryOf(r *http.Request) (q *query, err error) {
	v := r.URL.Query()
	q = &query{
		kind: api.PackageKind(v.Get("kind")), name: v.Get("name"), source: v.Get("source"),
		version: withoutV(v.Get("version")), below: withoutV(v.Get("below")), after: v.Get("after"),
		found: map[api.Package]*api.PackageUse{}, selected: map[string][]*api.PackageUse{},
	}
	if q.selector, err = web.SelectorOf(r); err != nil {
		return nil, err
	}
	if q.limit, err = web.PageLimit(r); err != nil {
		return nil, err
	}
	return q, q.validate()
}

func (q *query) validate() error {
	if q.kind != "" && !slices.Contains(sources.Kinds(), q.kind) {
		return api.Errorf(api.CodeInvalid, "%.40q is not a kind of package", q.kind).WithHint("use one of %v", sources.Kinds())
	}
	for _, pattern := range []string{q.name, q.source} {
		if _, err := path.Match(pattern, ""); err != nil {
			return api.Errorf(api.CodeInvalid, "%.100q is not a pattern of names", pattern).WithHint("write a name or a pattern, such as xz-utils or 'libssl*'")
		}
	}
	if strings.ContainsAny(q.version, "*?<>= ,") { // "no machine has it" would be a dangerous answer
		return api.Errorf(api.CodeInvalid, "%.100q is not a version", q.version).WithHint("write 5.6 for every 5.6.x, or use --below")
	}
	if q.below != "" {
		return pkgversion.Check(q.below)
	}
	return nil
}

// each calls f with the selected packages of a list. sourceVersion is set if the query names a source,
// and this machine has reported a version of it that differs from the package's.
func (q *query) each(l *list, dictionary []api.Package, f func(use *api.PackageUse, sourceVersion string)) (d doubts) {
	selected := q.selected[l.Dictionary]
	for len(selected) < len(dictionary) {
		p := dictionary[len(selected)]
		if q.found[p] == nil && q.matches(p) {
			q.found[p] = &api.PackageUse{Package: p}
		}
		selected = append(selected, q.found[p])
	}
	q.selected[l.Dictionary] = selected
	var sourceVersions map[string]string // read for the first package that needs them
	length := 0
	for i := range l.Packages.below(len(selected)) {
		length++
		switch use := selected[i]; {
		case use == nil:
		case use.Kind == api.PackageImage:
			tag := tagOf(use.Name)
			d.noTag = d.noTag || tag == "" && q.comparesVersions() && !q.namesDigest()
			if q.matchesDigest(use.Version) || q.matchesVersion(use.Kind, tag) {
				f(use, "")
			}
		case q.bySource(use.Kind):
			if sourceVersions == nil {
				sourceVersions = sourceVersionsOf(l, dictionary)
				d.noSourceVersion = len(sourceVersions) == 0 && q.comparesVersions()
			}
			version := sourceVersions[use.SourceEntry().Name]
			if version == use.Version {
				version = ""
			}
			if q.matchesSource(use.Package, version) {
				f(use, version)
			}
		default:
			f(use, "")
		}
	}
	d.cut = length >= api.MaxPackages
	return d
}

// sourceVersionsOf returns the versions in a list's source entries, by the names of the entries. A stored
// list may have none.
func sourceVersionsOf(l *list, dictionary []api.Package) map[string]string {
	versions := map[string]string{}
	for i := range l.Packages.below(len(dictionary)) {
		if p := &dictionary[i]; p.Kind == api.PackageSource {
			versions[p.Name] = p.Version
		}
	}
	return versions
}

// matches reports whether p may be selected. The versions of images and sources are left to each, which
// knows the machine.
func (q *query) matches(p api.Package) bool {
	if p.Kind == api.PackageSource || (q.kind != "" && p.Kind != q.kind) || !like(q.source, cmp.Or(p.Source, p.Name)) {
		return false
	}
	if p.Kind == api.PackageImage {
		return q.matchesImage(p.Name)
	}
	return like(q.name, p.Name) && (q.bySource(p.Kind) || q.matchesVersion(p.Kind, p.Version))
}

// bySource reports whether the version of the source counts for packages of a kind.
func (q *query) bySource(kind api.PackageKind) bool {
	return q.source != "" && kind != api.PackagePayload
}

// wantsImages reports whether images are a part of the answer. They are not built from source packages.
func (q *query) wantsImages() bool {
	return q.kind == api.PackageImage || q.kind == "" && q.source == ""
}

func (q *query) wantsPackages() bool {
	return q.kind != api.PackageImage && q.kind != api.PackagePayload
}

func (q *query) comparesVersions() bool { return q.version != "" || q.below != "" }

func (q *query) namesDigest() bool { return strings.HasPrefix(q.version, "sha256:") }

func (q *query) matchesDigest(digest string) bool {
	return q.namesDigest() && strings.HasPrefix(digest, q.version)
}

// matchesSource compares the version of a package's source, which is "" if it is the package's own.
func (q *query) matchesSource(p api.Package, version string) bool {
	if version == "" || p.Kind != api.PackageRPM {
		return q.matchesVersion(p.Kind, cmp.Or(version, p.Version))
	}
	// An RPM does not say the epoch of its source, so epochs cannot be compared.
	withoutEpoch := func(v string) string { return v[strings.Index(v, ":")+1:] }
	plain := query{version: withoutEpoch(q.version), below: withoutEpoch(q.below)}
	return plain.matchesVersion(p.Kind, version)
}

func (q *query) matchesVersion(kind api.PackageKind, version string) bool {
	version = withoutV(version)
	return (q.version == "" || pkgversion.Matches(version, q.version)) && (q.below == "" || pkgversion.Below(sources.OfKind(kind).Older, version, q.below))
}

// withoutV turns v1.9.0 into 1.9.0. Many images and payloads write their versions with a leading v.
func withoutV(version string) string {
	if len(version) > 1 && strings.EqualFold(version[:1], "v") && '0' <= version[1] && version[1] <= '9' {
		return version[1:]
	}
	return version
}

// matchesImage also matches docker.io/library/nginx:1.27 by the name nginx.
func (q *query) matchesImage(image string) bool {
	tag := tagOf(image)
	for name := image; name != ""; _, name, _ = strings.Cut(name, "/") {
		if like(q.name, name) || like(q.name, strings.TrimSuffix(name, ":"+tag)) {
			return true
		}
	}
	return false
}

func tagOf(image string) string {
	_, tag, _ := strings.Cut(path.Base(image), ":")
	return tag
}

// like reports whether a name matches a valid pattern, ignoring case. * also matches slashes.
func like(pattern, name string) bool {
	plain := func(s string) string { return strings.ReplaceAll(strings.ToLower(s), "/", " ") }
	ok, _ := path.Match(plain(cmp.Or(pattern, "*")), plain(name))
	return ok
}
