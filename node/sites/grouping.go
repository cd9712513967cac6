package sites

import (
	"cmp"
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
	// Network is the result of NetworkOf. For an agent that reports no link it is the address of its polls.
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
	// reported is the spot of its last report, and heard the time of that in Unix microseconds. See followRouters.
	reported spot
	heard    int64
	former   []former

	arrived int64
	counted bool
	free    bool // it calls the network behind its router free
	byLabel bool // api.SettingSiteByLabel

	site string // the result
}

func (m *machine) label() string { return m.Labels[Label] }

// visits reports whether the machine has the label of one site, and is in another.
func (m *machine) visits() bool { return m.label() != "" && m.label() != m.site && !isAway(m.site) }

// resides reports whether the machine is in the site that its label names, or has no label.
func (m *machine) resides() bool { return m.label() == "" || m.label() == m.site }

func isAway(site string) bool { return strings.Contains(site, awayMark) }

// group gives each machine its site. The result does not depend on their order.
func group(machines []*machine) {
	g := newGrouping(machines)
	for _, m := range machines {
		if m.label() != "" {
			m.site = g.withLabel(m)
		} else {
			m.site = g.withoutLabel(m)
		}
	}
}

type grouping struct {
	homes map[string]spot     // by label
	first map[string]*machine // by network: the machine whose spot is named after it
	// hosts has the label with most machines among those that are at home in a spot, or "" if more have none.
	hosts    map[spot]string
	sites    map[string]int  // by network: how many of its spots have a host
	networks map[string]bool // those that NetworkOf has returned
}

func newGrouping(machines []*machine) *grouping {
	g := &grouping{
		homes: homes(machines),
		first: map[string]*machine{},
		hosts: map[spot]string{}, sites: map[string]int{}, networks: map[string]bool{},
	}
	residents := map[party]int{}
	for _, m := range machines {
		g.networks[m.Network] = g.networks[m.Network] || m.counted
		if f := g.first[m.Network]; m.Router != "" && (f == nil || cmp.Or(cmp.Compare(m.arrived, f.arrived), cmp.Compare(m.Router, f.Router)) < 0) {
			g.first[m.Network] = m
		}
		if m.Router != "" && (m.label() == "" || g.homes[m.label()] == m.spot) {
			residents[party{m.label(), m.spot}]++
		}
	}
	for p, size := range residents {
		host, known := g.hosts[p.spot]
		if !known {
			g.sites[p.Network]++
		}
		if !known || cmp.Or(cmp.Compare(size, residents[party{host, p.spot}]), cmp.Compare(p.label, host)) > 0 {
			g.hosts[p.spot] = p.label
		}
	}
	return g
}

func (g *grouping) withLabel(m *machine) string {
	host, hosted := g.hosts[m.spot]
	switch home := g.homes[m.label()]; {
	case m.byLabel, m.Router == "", m.spot == home:
		return m.label()
	case hosted:
		return cmp.Or(host, g.name(m.spot))
	case m.Router == home.Router: // a new address, or IPv6
		return m.label()
	case m.Network == home.Network && g.sites[m.Network] == 1: // a new router, or a second VLAN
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
	if f := g.first[at.Network]; at.Router == "" || f == nil || f.spot == at {
		return at.Network
	}
	return at.Network + "-" + at.Router
}

// party is the machines in a spot that have the same label.
type party struct {
	label string
	spot
}

// homes returns, for each label, the spot with most of the machines that have it. Among equals, it prefers
// a spot without other labels, and then the one that was there first.
func homes(machines []*machine) map[string]spot {
	type weight struct{ size, arrived int64 }
	parties, labels := map[party]weight{}, map[spot]int{}
	for _, m := range machines {
		k := party{m.label(), m.spot}
		if k.label == "" || k.Router == "" {
			continue
		}
		p, known := parties[k]
		if !known {
			p.arrived = m.arrived
			labels[k.spot]++
		}
		parties[k] = weight{p.size + 1, min(p.arrived, m.arrived)}
	}
	best := map[string]spot{}
	for k, p := range parties {
		at := best[k.label]
		rival := parties[party{k.label, at}]
		if cmp.Or(cmp.Compare(rival.size, p.size), cmp.Compare(labels[k.spot], labels[at]), cmp.Compare(p.arrived, rival.arrived),
			cmp.Compare(k.Router, at.Router), cmp.Compare(k.Network, at.Network)) < 0 {
			best[k.label] = k.spot
		}
	}
	return best
}
