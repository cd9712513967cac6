// Package secreturl holds addresses that may carry a secret: a user, a password, a query, or a part of the path
// that [HidePaths] has named.
//
// No printed form of an address may ever contain these parts. Only [URL.Reveal] returns them.
package secreturl

import (
	"errors"
	"net/url"
	"strings"
)

// URL is an address with a scheme and a host. fmt, loggers and encoders see it without its user,
// password, query and fragment. The zero value is the empty address.
type URL struct {
	// full is a function because fmt prints the contents of unexported fields without calling
	// their methods.
	full func() url.URL
}

// ErrMalformed is the error of Parse. It does not quote the address.
var ErrMalformed = errors.New("not a URL: write SCHEME://HOST/PATH, and percent-encode special characters in a user or a password, such as %23 for #")

// Parse parses an address, which must have a scheme and a host.
func Parse(address string) (URL, error) {
	u, err := url.Parse(address)
	// After an unescaped # in a password, the start of the password would count as the port.
	if err != nil || u.Scheme == "" || u.Host == "" || strings.Contains(u.Fragment, "@") {
		return URL{}, ErrMalformed
	}
	return From(u), nil
}

// From returns a copy of an address that is already parsed.
func From(u *url.URL) URL {
	full := *u
	return URL{func() url.URL { return full }}
}

// Reveal returns a copy of the whole address, for a request to its server. Pass the error of that request
// through [Error].
func (u URL) Reveal() *url.URL {
	if u.full == nil {
		return &url.URL{}
	}
	return new(u.full())
}

// Public returns the scheme, the host and the path.
func (u URL) Public() *url.URL {
	full := u.Reveal()
	public := &url.URL{Scheme: full.Scheme, Host: full.Host, Path: full.Path, RawPath: full.RawPath}
	if HasSecretPath(public.String()) {
		public.RawPath = strings.TrimPrefix(withoutSecretPaths(full.Host+full.EscapedPath()), full.Host)
		public.Path, _ = url.PathUnescape(public.RawPath) // it was escaped correctly
	}
	return public
}

// String returns the scheme, the host and the path.
func (u URL) String() string { return u.Public().String() }

// MarshalText implements encoding.TextMarshaler with the result of String.
func (u URL) MarshalText() ([]byte, error) { return []byte(u.String()), nil }

// HasSecret reports whether Public leaves out a secret.
func (u URL) HasSecret() bool {
	full := u.Reveal()
	return full.User != nil || full.RawQuery != "" || HasSecretPath(full.String())
}

// IsHTTP reports whether the scheme is http or https.
func (u URL) IsHTTP() bool {
	scheme := u.Reveal().Scheme
	return scheme == "http" || scheme == "https"
}

// JoinPath appends elements to the path, as url.URL.JoinPath does. The query stays at the end.
func (u URL) JoinPath(elements ...string) URL { return From(u.Reveal().JoinPath(elements...)) }
