package nodes

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestVotersBesideAMachine(t *testing.T) {
	const (
		servers    = "a@10.0.0.1 b@10.0.0.2 c@10.0.0.3"
		clones     = "a@10.0.0.1 a@10.0.0.2 a@10.0.0.3"
		containers = "@10.0.0.1 @10.0.0.2 @10.0.0.3"
	)
	for name, c := range map[string]struct{ voters, id, from, own, want string }{
		"a server":                          {servers, "b", "192.0.2.9", "", "n1 n3"},
		"an ordinary machine":               {servers, "x", "10.0.0.9", "10.0.0.9", ""},
		"a machine behind a node's router":  {servers, "x", "10.0.0.1", "192.168.0.9", ""},
		"a till with a node's address":      {servers, "x", "192.0.2.9", "10.0.0.1", ""},
		"an agent without an ID":            {servers, "", "10.0.0.1", "", "n2 n3"},
		"a container with an ID of its own": {servers, "x", "172.17.0.1", "10.0.0.3", "n1 n2"},
		"the host of a container":           {containers, "x", "172.17.0.1", "10.0.0.3", "n1 n2"},
		"that host behind NAT":              {containers, "x", "10.0.0.3", "192.168.0.9", "n1 n2"},
		"no IDs at all":                     {containers, "", "10.0.0.9", "10.0.0.9", ""},
		"a cloned server":                   {clones, "a", "10.0.0.2", "10.0.0.2", "n1 n3"},
		"another clone of that image":       {clones, "a", "10.0.0.9", "10.0.0.9", ""},
		"a clone whose name means loopback": {"a@127.0.1.1 a@10.0.0.2 a@10.0.0.3", "a", "127.0.0.1", "10.0.0.1", "n2 n3"},
		"two nodes on one server":           {"a@10.0.0.1 a@10.0.0.1 c@10.0.0.3", "a", "192.0.2.9", "", "n3"}, //nolint:dupword // two nodes are alike
		"machines that share a network":     {"a@127.0.0.1 b@127.0.0.1 c@127.0.0.1", "c", "127.0.0.1", "", "n1 n2"},
		"one host":                          {"a@127.0.0.1 a@127.0.0.1 a@127.0.0.1", "a", "127.0.0.1", "10.0.0.1", ""}, //nolint:dupword // two nodes are alike
		"one host, some IDs not recorded":   {"a@127.0.0.1 @127.0.0.2 a@127.0.0.3", "a", "127.0.0.1", "10.0.0.1", ""},
		"one host with three addresses":     {clones, "a", "10.0.0.1", "10.0.0.1 10.0.0.2 10.0.0.3", ""},
	} {
		var voters []voter
		for i, text := range strings.Fields(c.voters) {
			machine, addr, _ := strings.Cut(text, "@")
			voters = append(voters, voter{"n" + strconv.Itoa(i+1), machine, []netip.Addr{netip.MustParseAddr(addr)}})
		}
		m := Machine{ID: c.id, From: c.from + ":40000", Addrs: strings.Fields(c.own)}
		assert.Equal(t, c.want, strings.Join(m.beside(voters), " "), name)
	}
}

func TestResolverKnowsNamesAndAddresses(t *testing.T) {
	var r resolver
	require.Equal(t, []netip.Addr{netip.MustParseAddr("10.0.0.1")}, r.addrsOf(t.Context(), "10.0.0.1:7420"))
	require.True(t, slices.ContainsFunc(r.addrsOf(t.Context(), "localhost:7420"), netip.Addr.IsLoopback))
}
