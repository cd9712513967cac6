package access

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func forwardedFor(header string) string {
	return AuditedAddress(&http.Request{RemoteAddr: "proxy", Header: http.Header{"X-Forwarded-For": {header}}})
}

func TestAuditedAddress(t *testing.T) {
	t.Parallel()
	require.Equal(t, "proxy", forwardedFor("unknown"))
	require.Equal(t, "proxy (claims to forward 192.0.2.7)", forwardedFor("192.0.2.1, 192.0.2.7"))
	require.Equal(t, "proxy (claims to forward 2001:db8::1)", forwardedFor("[2001:db8::1]:443"))
}

func FuzzAuditedAddress(f *testing.F) {
	f.Add("192.0.2.1, 2001:db8::1%any text")
	f.Fuzz(func(t *testing.T, header string) {
		require.Regexp(t, `^proxy( \(claims to forward [0-9a-f:.]{2,45}\))?$`, forwardedFor(header))
	})
}
