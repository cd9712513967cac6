package sources

import (
	"net/url"
	"path"
	"slices"
	"strings"

	"redflag/api"
)

// Location returns the host and the path of an address, by which operators name a package source. The address may lack
// its scheme. The result is empty if it has no host.
func Location(address string) string {
	if !strings.Contains(address, ":/") {
		address = "https://" + address
	}
	u, err := url.Parse(address)
	if err != nil || u.Host == "" {
		return ""
	}
	return api.OriginOf(u) + strings.TrimSuffix(path.Clean("/"+u.Path), "/")
}

// Below reports whether an address is one of some locations, or lies below one.
func Below(address string, locations ...string) bool {
	at := Location(address)
	return at != "" && slices.ContainsFunc(locations, func(l string) bool { return strings.HasPrefix(at+"/", Location(l)+"/") })
}
