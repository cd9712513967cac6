package health

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/distro/sources"
	"redflag/node/mirror"
)

// roundsUnreached is the number of rounds without an answer after which another node counts as unreachable.
const roundsUnreached = 3

// countUnreached counts, for each other node, the consecutive rounds without an answer from it. A different
// node may answer at a node's address: if the address is 127.0.0.1, this node answers itself.
func (mon *Monitor) countUnreached(nodes []api.Node, probes map[string]probe) {
	rounds := map[string]int{}
	for _, n := range nodes {
		if p, ok := probes[n.ID]; n.ID != mon.replica.ID && (!ok || p.Node != n.ID) {
			rounds[n.ID] = mon.unreached[n.ID] + 1
		}
	}
	mon.unreached = rounds
}

// unreachedNodes returns the IDs of the nodes to which this node cannot connect.
func (mon *Monitor) unreachedNodes() (ids []string) {
	mon.mu.Lock()
	defer mon.mu.Unlock()
	for id, rounds := range mon.unreached {
		if rounds >= roundsUnreached {
			ids = append(ids, id)
		}
	}
	return ids
}

// checkAddress warns if another node cannot connect to this node, although the opposite direction works.
// In that case agents cannot connect to this node either.
func checkAddress(mon *Monitor, v *healthView) Finding {
	at := mon.replica.MeshAddr
	var from []string
	for id, p := range v.probes {
		for _, missed := range p.Unreached {
			if missed == mon.replica.ID {
				from = append(from, id)
			}
		}
	}
	if len(from) > 0 {
		slices.Sort(from)
		return Warn(fmt.Sprintf("%s cannot connect to this node at %s", strings.Join(from, " and "), at),
			"start it with an address that other machines reach: --mesh-advertise HOST:PORT; and check the firewalls")
	}
	host, _, _ := net.SplitHostPort(at)
	if ip, err := netip.ParseAddr(host); host == "localhost" || (err == nil && ip.IsLoopback()) {
		return OK("only programs on this machine can connect, at " + at + "; to let others connect, use --mesh-listen HOST:PORT")
	}
	if len(v.probes) == 0 {
		return OK("others connect to " + at + "; there is no other node to verify this address")
	}
	return OK("other nodes connect to " + at)
}

// checkOrigins warns if this node cannot reach the sources of packages or images that machines need, or else
// if an archive of snapshots fails.
func checkOrigins(mon *Monitor, _ *healthView) Finding {
	outages := mon.cfg.Unreachable()
	failures := mon.cfg.ArchiveFailures()
	for _, f := range failures {
		outages = slices.DeleteFunc(outages, func(o mirror.Outage) bool { return sources.Below(f.URL, o.Origin) })
	}
	if len(outages) == 0 && len(failures) > 0 {
		return Warn(fmt.Sprintf("machines may fetch whole packages instead of deltas, because the archive %s fails: %v", failures[0].URL, failures[0].Err),
			"the node tries again; if this lasts, check the URL in the setting mirror.archives, and that mirror.origins allows its host")
	}
	if len(outages) == 0 {
		return OK("all sources of packages and images that machines need can be reached")
	}
	hosts := make([]string, len(outages))
	for i, o := range outages {
		hosts[i] = o.Origin
	}
	return Warn(fmt.Sprintf("this node cannot reach %s: %v. Machines fetch from there by themselves", strings.Join(hosts, ", "), outages[0].Err),
		"let the node connect to it; behind a proxy, set https_proxy and http_proxy in its service")
}
