package nodes

import (
	"slices"

	"redflag/api"
)

// Sources returns the nodes from which the agent gets packages and images, the best first: those of its region. A node
// that fetches on demand serves only the machines that poll it, and needs no other beside it.
func (l *List) Sources() []api.NodeAddr {
	if n, ok := l.Unlisted(); ok {
		return []api.NodeAddr{n}
	}
	all := slices.DeleteFunc(l.Ranked(), func(n api.NodeAddr) bool { return n.Region != l.region })
	if len(all) > 0 && all[0].OnDemand {
		return all[:1]
	}
	return slices.DeleteFunc(all, func(n api.NodeAddr) bool { return n.OnDemand })
}

// Others returns the nodes of other regions from which the agent may get a file that its Sources cannot deliver, the best first.
func (l *List) Others() []api.NodeAddr {
	if l.OnDemand() { // its machines leave the site's link to that node
		return nil
	}
	return slices.DeleteFunc(l.Ranked(), func(n api.NodeAddr) bool { return n.Region == l.region || n.Region == "" || n.OnDemand })
}

// OnDemand reports whether the node that the agent polls is its source, and fetches on demand.
func (l *List) OnDemand() bool {
	sources := l.Sources()
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(sources) > 0 && sources[0].OnDemand && sources[0].Addr == l.used.Addr
}

// Unlisted returns the node that the agent uses, if it reaches that only at a configured address which nodes do not
// list, such as a forwarded port.
func (l *List) Unlisted() (_ api.NodeAddr, ok bool) {
	ranked := l.Ranked()
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.polled) == 0 || ranked[0].Region != "" || ranked[0].Addr != l.used.Addr {
		return api.NodeAddr{}, false
	}
	if i := slices.IndexFunc(l.polled, func(n api.NodeAddr) bool { return n.Region == l.region }); i >= 0 { // most likely it is that one
		ranked[0].OnDemand = l.polled[i].OnDemand
	}
	return ranked[0], true
}
