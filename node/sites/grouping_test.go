package sites

import (
	"fmt"
	"slices"
	"strings"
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

func TestGrouping(t *testing.T) {
	// Each machine is "label network router site", in the order of their arrival. The router "old" is an earlier agent.
	for name, lines := range map[string][]string{
		"a laptop in another shop":            {"s1 B r2 s2", "s1 A r1 s1", "s2 B r2 s2"},
		"the same behind a load balancer":     {"s1 A r1 s1", "s2 A r2 s2", "s1 A r2 s2"},
		"a laptop in a shop without labels":   {"s1 A r1 s1", "- A r2 A-r2", "s1 A r2 A-r2"},
		"at home, through a load balancer":    {"s1 A r1 s1", "s2 A r2 s2", "s1 A r3 s1@A-r3"},
		"one label does not rename a shop":    {"- A r1 A", "- A r1 A", "van A r1 van"},
		"a laptop at home":                    {"s1 A r1 s1", "s1 B r2 s1@B"},
		"most machines say where the site is": {"s1 B r2 s1@B", "s1 A r1 s1", "s1 A r1 s1"},
		"shops behind a carrier's NAT":        {"- A r1 A", "- A r1 A", "- A r2 A-r2", "- A r3 A-r3"},
		"routers with one hardware address":   {"- A r1 A", "- B r1 B"},
		"a new address, and a new router":     {"s1 A r1 s1", "s1 B r1 s1", "s1 A r2 s1"},
		"a machine whose label was forgotten": {"s1 A r1 s1", "- A r1 s1"},
		"one network across two sites":        {"s1 A r1 s1", "s2 A r1 s2"},
		"an unknown router":                   {"s1 A r1 s1", "s1 B - s1", "- C r3 C", "- C - C"},
		"by label alone":                      {"campus A r1 campus", "campus B r2 campus"},
		"no network":                          {"- - - m0", "s1 - - s1"},
		"earlier agents":                      {"- 192.0.2.1 r1 192.0.2.1", "- 192.0.2.1 old 192.0.2.1", "- 10.1.2.3 old 10.1.2.0/24"},
	} {
		var machines []*machine
		want := map[*machine]string{}
		for i, line := range lines {
			f := strings.Split(strings.ReplaceAll(line, "- ", " "), " ")
			m := &machine{arrived: int64(i), counted: f[2] != "old", byLabel: f[0] == "campus"}
			m.Agent, m.Labels, m.spot = fmt.Sprint("m", i), map[string]string{Label: f[0]}, spot{f[1], strings.TrimPrefix(f[2], "old")}
			machines, want[m] = append(machines, m), f[3]
		}
		for range 2 {
			slices.Reverse(machines)
			group(machines)
			for m, site := range want {
				require.Equal(t, site, m.site, "%s: %s", name, m.Agent)
			}
		}
	}
}
