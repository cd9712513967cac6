package sites

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNetworkOf(t *testing.T) {
	for name, c := range map[string]struct {
		addr  string
		local []string
		want  string
	}{
		"an old version":                    {"203.0.113.5:4711", nil, "203.0.113.0/24"},
		"behind a router with NAT":          {"203.0.113.5:4711", []string{"192.168.1.7"}, "203.0.113.5"},
		"in a routed network":               {"10.1.2.7:4711", []string{"172.17.0.1", "10.1.2.7"}, "10.1.2.0/24"},
		"a VPN, whose address is not local": {"10.8.0.6:4711", []string{"192.168.1.7"}, "10.8.0.6"},
		"IPv6":                              {"[2001:db8:1:2::7]:4711", []string{"192.168.1.7"}, "2001:db8:1:2::/64"},
		"the node's own machine":            {"127.0.0.1:4711", []string{"192.168.1.7"}, ""},
	} {
		require.Equal(t, c.want, NetworkOf(c.addr, c.local), name)
	}
}
