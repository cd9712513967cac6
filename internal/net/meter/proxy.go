package meter

import (
	"net"
	"net/http"
	"net/url"
)

// isProxy reports whether addr is that of a proxy which the environment names.
func isProxy(addr string) bool {
	host, port, _ := net.SplitHostPort(addr)
	for _, scheme := range []string{"https", "http"} {
		proxy, _ := http.ProxyFromEnvironment(&http.Request{URL: &url.URL{Scheme: scheme, Host: "outside.invalid"}})
		if proxy != nil && proxy.Hostname() == host && (proxy.Port() == port || proxy.Port() == "") {
			return true
		}
	}
	return false
}
