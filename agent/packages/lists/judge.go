package lists

import (
	"cmp"
	"slices"

	"redflag/api"
	"redflag/internal/distro/sources"
)

// Judge makes a security update of each update from one of securitySources, and sets the Vendor of those whose source
// marks no security updates. An update without a URL comes with the Name of its source as its Vendor.
func Judge(updates []api.PackageUpdate, all []Source, securitySources []string) {
	named := func(address string) bool { return sources.Below(address, securitySources...) }
	for i := range updates {
		u := &updates[i]
		from := suppliers(u, all)
		u.Vendor = ""
		switch {
		case u.Security || u.New() || len(from) == 0:
		case slices.ContainsFunc(from, func(s Source) bool { return slices.ContainsFunc(s.URLs, named) }):
			u.Security = true
		case !slices.ContainsFunc(from, func(s Source) bool { return s.marksSecurity(all) }):
			u.Vendor = cmp.Or(sources.Location(from[0].Root), from[0].Name)
		}
	}
}

// suppliers returns the sources from which an update may come. The suites of one archive share their files.
func suppliers(u *api.PackageUpdate, all []Source) []Source {
	var found []Source
	deepest := 0
	for _, s := range all {
		if s.Name == u.Vendor || sources.Below(u.URL, s.Root) {
			found = append(found, s)
			deepest = max(deepest, len(sources.Location(s.Root)))
		}
	}
	return slices.DeleteFunc(found, func(s Source) bool { return len(sources.Location(s.Root)) < deepest })
}

// marksSecurity reports whether the source's publisher tells security updates from others.
func (s *Source) marksSecurity(all []Source) bool {
	if s.Security || s.NeedsSecurity || s.Advisories {
		return true
	}
	return s.Publisher != "" && slices.ContainsFunc(all, func(o Source) bool { return o.Security && o.Publisher == s.Publisher })
}
