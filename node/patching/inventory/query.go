package inventory

import (
	"cmp"
	"net/http"
	"path"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/sources"
	"redflag/internal/sources/pkgversion"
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

// each calls f with the selected packages of a list.
func (q *query) each(l *list, dictionary []api.Package, f func(*api.PackageUse)) {
	selected := q.selected[l.Dictionary]
	for len(selected) < len(dictionary) {
		p := dictionary[len(selected)]
		if q.found[p] == nil && q.matches(p) {
			q.found[p] = &api.PackageUse{Package: p}
		}
		selected = append(selected, q.found[p])
	}
	q.selected[l.Dictionary] = selected
	for i := range l.Packages.below(len(selected)) {
		if selected[i] != nil {
			f(selected[i])
		}
	}
}

func (q *query) matches(p api.Package) bool {
	if (q.kind != "" && p.Kind != q.kind) || !like(q.source, cmp.Or(p.Source, p.Name)) {
		return false
	}
	if p.Kind == api.PackageImage {
		return q.matchesImage(p)
	}
	return like(q.name, p.Name) && q.matchesVersion(p.Kind, p.Version)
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

// matchesImage also matches docker.io/library/nginx:1.27 by the name nginx, and accepts either the tag
// or the digest as the image's version.
func (q *query) matchesImage(p api.Package) bool {
	_, tag, _ := strings.Cut(path.Base(p.Name), ":")
	byDigest := strings.HasPrefix(q.version, "sha256:") && strings.HasPrefix(p.Version, q.version)
	for name := p.Name; name != ""; _, name, _ = strings.Cut(name, "/") {
		if like(q.name, name) || like(q.name, strings.TrimSuffix(name, ":"+tag)) {
			return byDigest || q.matchesVersion(p.Kind, tag)
		}
	}
	return false
}

// like reports whether a name matches a valid pattern, ignoring case. * also matches slashes.
func like(pattern, name string) bool {
	plain := func(s string) string { return strings.ReplaceAll(strings.ToLower(s), "/", " ") }
	ok, _ := path.Match(plain(cmp.Or(pattern, "*")), plain(name))
	return ok
}
