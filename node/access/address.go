package access

import (
	"net/http"
	"net/netip"
	"strings"
)

// AuditedAddress returns where a request came from, for the audit log. Anybody can send X-Forwarded-For, so the address
// that the last proxy has added stands beside that of the connection, as a claim. No limit may depend on it.
func AuditedAddress(r *http.Request) string {
	chain := strings.Join(r.Header.Values("X-Forwarded-For"), ",")
	last := strings.TrimSpace(chain[strings.LastIndexByte(chain, ',')+1:])
	if withPort, err := netip.ParseAddrPort(last); err == nil {
		last = withPort.Addr().String()
	}
	client, err := netip.ParseAddr(last)
	if err != nil {
		return r.RemoteAddr
	}
	return r.RemoteAddr + " (claims to forward " + client.WithZone("").String() + ")"
}
