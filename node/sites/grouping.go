package sites

import (
	"cmp"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	"redflag/api"
	"redflag/p2p/peers"
)

// Label is the label that names the site of an agent.
const Label = "site"

// awayMark separates a label from the network of the machines that have it, but are somewhere else.
const awayMark = "@"

// place is where the network says that a machine is.
type place struct {
	spot
	// Node is a node in the machine's local network.
	Node string `json:"node,omitempty" cbor:"3,keyasint,omitempty"`
}

// spot identifies a link. Neither field does that alone: the customers of a carrier share
// an address, and some kinds of routers all have the same hardware address.
type spot struct {
	// Network is the result of NetworkOf. For an agent of an earlier version it is the address of its polls.
	Network string `json:"network,omitempty" cbor:"1,keyasint,omitempty"`
	Router  string `json:"router,omitempty" cbor:"2,keyasint,omitempty"`
}

// NetworkOf returns the network of a caller, or "" for loopback. If addr is not one of the caller's own
// addresses, it belongs to the caller's router: only machines behind that router share it, and the next
// address belongs to somebody else. The same holds for the endpoints of a VPN.
func NetworkOf(addr string, own []string) string {
	host, _, err := net.SplitHostPort(addr)
	ip, parseErr := netip.ParseAddr(host)
	if err != nil || parseErr != nil || ip.IsLoopback() || len(own) == 0 {
		return peers.SiteOf(addr)
	}
	ip = ip.Unmap().WithZone("")
	if ip.Is6() || slices.Contains(own, ip.String()) {
		return peers.SiteOf(addr)
	}
	return ip.String()
}

// machine is an agent as the grouping sees it.
type machine struct {
	api.SettingsTarget
	place
	arrived int64
	counted bool
	byLabel bool // api.SettingSiteByLabel

	site string // the result
}

func (m *machine) label() string { return m.Labels[Label] }

// visits reports whether the machine has the label of one site, and is in another.
func (m *machine) visits() bool { return m.label() != "" && m.label() != m.site && !isAway(m.site) }

func isAway(site string) bool { return strings.Contains(site, awayMark) }

// group gives each machine its site. The result does not depend on their order.
func group(machines []*machine) {
	g := grouping{
		homes: homes(machines, (*machine).label),
		first: homes(machines, func(m *machine) string { return m.Network }),
		hosts: map[spot]string{}, networks: map[string]bool{},
	}
	for _, label := range slices.Backward(slices.Sorted(maps.Keys(g.homes))) {
		g.hosts[g.homes[label]] = label
	}
	for _, m := range machines {
		g.networks[m.Network] = g.networks[m.Network] || m.counted
	}
	for _, m := range machines {
		if m.label() != "" {
			m.site = g.withLabel(m)
		} else {
			m.site = g.withoutLabel(m)
		}
	}
}

type grouping struct {
	homes    map[string]spot // by label
	hosts    map[spot]string // the first label that is at home there
	first    map[string]spot // by network: the spot that is named after it
	networks map[string]bool // those that NetworkOf has returned
}

func (g *grouping) withLabel(m *machine) string {
	switch home := g.homes[m.label()]; {
	case m.byLabel, m.Router == "", m.spot == home:
		return m.label()
	case g.hosts[m.spot] != "":
		return g.hosts[m.spot]
	case m.Router == home.Router, m.Network == home.Network: // a new address, IPv6, a new router, or a second VLAN
		return m.label()
	}
	return m.label() + awayMark + g.name(m.spot)
}

func (g *grouping) withoutLabel(m *machine) string {
	at := m.spot
	if !m.counted && !g.networks[at.Network] {
		at.Network = peers.SiteOf(at.Network)
	}
	return cmp.Or(g.hosts[at], g.name(at), m.Agent)
}

func (g *grouping) name(at spot) string {
	if at.Router == "" || g.first[at.Network] == at {
		return at.Network
	}
	return at.Network + "-" + at.Router
}

// homes returns, for each name, the spot with most of the machines that have it. Among equals, it prefers
// a spot without other names, and then the one that was there first.
func homes(machines []*machine, nameOf func(*machine) string) map[string]spot {
	type key struct {
		name string
		spot
	}
	type party struct{ size, arrived int64 }
	parties, names := map[key]party{}, map[spot]int{}
	for _, m := range machines {
		k := key{nameOf(m), m.spot}
		if k.name == "" || k.Router == "" {
			continue
		}
		p, known := parties[k]
		if !known {
			p.arrived = m.arrived
			names[k.spot]++
		}
		parties[k] = party{p.size + 1, min(p.arrived, m.arrived)}
	}
	best := map[string]spot{}
	for k, p := range parties {
		at := best[k.name]
		rival := parties[key{k.name, at}]
		if cmp.Or(cmp.Compare(rival.size, p.size), cmp.Compare(names[k.spot], names[at]), cmp.Compare(p.arrived, rival.arrived),
			cmp.Compare(k.Router, at.Router), cmp.Compare(k.Network, at.Network)) < 0 {
			best[k.name] = k.spot
		}
	}
	return best
}
