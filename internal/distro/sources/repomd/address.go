package repomd

import (
	"context"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"redflag/internal/base/secreturl"
)

// zypperOptions are the parameters of a baseurl that configure zypper. They are not for the server.
var zypperOptions = []string{
	"cookies", "credentials", "head_requests", "mediahandler", "proxy", "proxypass", "proxyport", "proxyuser",
	"ssl_capath", "ssl_clientcert", "ssl_clientkey", "ssl_verify", "timeout",
}

// zypperAuth matches zypper's option auth, which lists methods. Other servers take their token under that name.
var zypperAuth = regexp.MustCompile(`(?i)^auth=((basic|digest|ntlm|negotiate|spnego|gssnego|none|any|anysafe|bearer)?(,|%2c|$))+$`)

// Address is the baseurl of a repository on a web server. It may have a password, or a token as its query.
type Address struct{ secreturl.URL }

// ParseAddress reads a baseurl, and reports whether it is that of a web server.
func ParseAddress(baseurl string) (Address, bool) {
	parsed, err := secreturl.Parse(baseurl)
	if err != nil || !parsed.IsHTTP() {
		return Address{}, false
	}
	u := parsed.Reveal() // url.Values would reorder and escape the token
	u.RawQuery = strings.Join(slices.DeleteFunc(strings.Split(u.RawQuery, "&"), func(parameter string) bool {
		name, _, _ := strings.Cut(parameter, "=")
		return slices.Contains(zypperOptions, name) || zypperAuth.MatchString(parameter)
	}), "&")
	return Address{secreturl.From(u)}, true
}

// Root returns the URL of the repository without its secrets, and with a slash at the end.
func (a Address) Root() string {
	return strings.TrimRight(strings.TrimSuffix(a.String(), IndexPath), "/") + "/" // metalinks name the index
}

// Request returns a request for the file at a public URL. It has the repository's secrets if it goes to the same server.
// Pass its error through secreturl.Error.
func (a Address) Request(ctx context.Context, file string) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, file, nil)
	if base := a.Reveal(); err == nil && req.URL.Scheme == base.Scheme && req.URL.Host == base.Host {
		req.URL.User, req.URL.RawQuery = base.User, base.RawQuery
		req.Header.Set("Referer", file)               // a redirect would otherwise tell the next server the query
		req.Header.Set("Accept-Encoding", "identity") // some servers label .gz files as encoded
	}
	return req, err
}
