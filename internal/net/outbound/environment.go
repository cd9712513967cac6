package outbound

import (
	"cmp"
	"fmt"
	"net/url"
	"os"
	"regexp"
	"strings"

	"redflag/internal/base/secreturl"
)

// PrepareProxies percent-encodes the users and passwords in the proxy variables of this process, for net/http and
// for child processes. It removes a variable that is still no URL, and calls warn. net/http would ignore
// it silently, or take the password for a path. Call it before the first request.
func PrepareProxies(warn func(string)) {
	for _, name := range []string{"https_proxy", "HTTPS_PROXY", "http_proxy", "HTTP_PROXY"} {
		value := os.Getenv(name)
		if value == "" {
			continue
		}
		if proxy, err := parseProxy(value); err != nil || os.Setenv(name, proxy.Reveal().String()) != nil {
			_ = os.Unsetenv(name) // the name is valid
			warn(fmt.Sprintf("%s is not the URL of a proxy, and is not used: write http://HOST:PORT, with USER:PASSWORD@ before the host if needed", name))
		}
	}
}

// proxyParts matches the scheme, the login and the host. A proxy has no path, so the last @ ends the login.
var proxyParts = regexp.MustCompile(`^(\w+://)?(?:(.*)@)?([^@/?#]+)(?:/.*)?$`)

func parseProxy(value string) (secreturl.URL, error) {
	m := proxyParts.FindStringSubmatch(strings.TrimSpace(value))
	if m == nil || strings.HasSuffix(m[3], ":") {
		return secreturl.URL{}, secreturl.ErrMalformed
	}
	proxy, err := secreturl.Parse(cmp.Or(m[1], "http://") + m[3])
	if err != nil || m[2] == "" {
		return proxy, err
	}
	full := proxy.Reveal()
	user, password, hasPassword := strings.Cut(m[2], ":")
	if full.User = url.User(unescape(user)); hasPassword {
		full.User = url.UserPassword(unescape(user), unescape(password))
	}
	return secreturl.From(full), nil
}

// unescape decodes a user or a password that is valid in a URL. Any other is meant literally.
func unescape(s string) string {
	u, err := url.Parse("//:" + s + "@host")
	if err != nil || strings.ContainsAny(s, "/?#") {
		return s
	}
	decoded, _ := u.User.Password()
	return decoded
}
