package registry

import (
	"net/http"
	"net/netip"
	"regexp"
	"strings"
)

// privateRealms lets a registry name its token server by a private IPv4 address, as container
// engines do. go-containerregistry accepts only host names for it, so it is given a name that stands for the
// address. The next transport sees the address, and decides whether it is allowed.
type privateRealms struct{ next http.RoundTripper }

const realmSuffix = ".realm.invalid"

var realmPattern = regexp.MustCompile(`(?i)(realm="https?://)([0-9.]+)([:/"])`)

// RoundTrip implements http.RoundTripper.
func (t privateRealms) RoundTrip(r *http.Request) (*http.Response, error) {
	if address, ok := strings.CutSuffix(r.URL.Hostname(), realmSuffix); ok && isPrivate(address) {
		r = r.Clone(r.Context())
		r.URL.Host, r.Host = strings.Replace(r.URL.Host, realmSuffix, "", 1), ""
	}
	resp, err := t.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	challenges := resp.Header["Www-Authenticate"]
	for i, challenge := range challenges {
		if m := realmPattern.FindStringSubmatch(challenge); m != nil && isPrivate(m[2]) {
			challenges[i] = strings.Replace(challenge, m[0], m[1]+m[2]+realmSuffix+m[3], 1)
		}
	}
	return resp, nil
}

// isPrivate reports whether a host is an address of a private network or of this machine.
// Link-local addresses, where clouds serve credentials, do not count as private.
func isPrivate(host string) bool {
	ip, err := netip.ParseAddr(host)
	return err == nil && (ip.IsPrivate() || ip.IsLoopback())
}
