package sites

import (
	"cmp"
	"slices"
	"strings"
)

// When a router gets another public address, its machines show that one by one, and those that are off only much later.
// Meanwhile the site must not fall into two, each with a part of the bill and a whole data cap. So a machine that was not heard
// of since a neighbour left their address, and stayed behind their router, is taken to be where that neighbour is now. Its own
// next poll overrules that guess.

// maxFormer bounds the earlier networks that are remembered of one machine.
const maxFormer = 8

// former is a network that a machine has had behind its present router.
type former struct {
	Network string `json:"network" cbor:"1,keyasint"`
	// Until is the time of the first poll from the next network, in Unix microseconds.
	Until int64 `json:"until" cbor:"2,keyasint"`
}

// noteNetwork prepares the report of an agent for a poll from a spot, at a time in Unix microseconds.
func (r *report) noteNetwork(l *layout, agent string, at spot, now int64) {
	was, guessed := r.Place.spot, r.Place.spot
	if m := l.machines[agent]; m != nil && m.reported == was {
		guessed = m.spot
	}
	switch {
	case at.Router != was.Router || at.Router == "":
		r.Former = nil
	case at != was:
		r.Former = slices.DeleteFunc(slices.Clone(r.Former), func(f former) bool { return !l.mentioned[spot{f.Network, at.Router}] })
		r.leave(was.Network, now)
		if guessed != was && guessed != at { // the neighbour that it has followed may be off by now
			r.leave(guessed.Network, now)
		}
	case at != guessed:
		r.Stayed = now
	}
}

// leave makes a network the latest of the former ones.
func (r *report) leave(network string, now int64) {
	all := append(slices.DeleteFunc(r.Former, func(f former) bool { return f.Network == network }), former{network, now})
	r.Former = all[max(0, len(all)-maxFormer):]
}

// departure says that a machine has left a spot, but not its router.
type departure struct {
	machine *machine
	at      int64 // see former.Until
}

// followRouters moves the machines whose routers have got another address since their last reports. It returns the
// departures from each spot, the earliest first.
func followRouters(machines []*machine) map[spot][]departure {
	departures := map[spot][]departure{}
	for _, m := range machines {
		for _, f := range m.former {
			from := spot{f.Network, m.Router}
			departures[from] = append(departures[from], departure{m, f.Until})
		}
	}
	for _, list := range departures {
		slices.SortStableFunc(list, func(a, b departure) int { return cmp.Compare(a.at, b.at) })
	}
	behind := slices.DeleteFunc(slices.Clone(machines), func(m *machine) bool { return departures[m.spot] == nil })
	// A machine may follow one that has gone silent later, and that follows a third.
	slices.SortStableFunc(behind, func(a, b *machine) int { return cmp.Compare(b.heard, a.heard) })
	for _, m := range behind {
		list := departures[m.spot]
		if i, _ := slices.BinarySearchFunc(list, m.heard+1, func(d departure, at int64) int { return cmp.Compare(d.at, at) }); i < len(list) {
			m.Network = list[i].machine.Network
		}
	}
	return departures
}

// spot returns where a stay was, if its site was named after its network.
func (past stay) spot() spot {
	return spot{strings.TrimSuffix(past.Site, "-"+past.Router), past.Router}
}

// siteOfStay returns the site that has paid for a stay, or nil if that site is gone. A name that is an address may belong to
// another site by now.
func (l *layout) siteOfStay(past stay) *site {
	named := l.sites[past.Site]
	if past.Router == "" || isAway(past.Site) || named != nil && named.labelled {
		return named
	}
	if st := l.spots[past.spot()]; st != nil {
		return st
	}
	if list := l.departures[past.spot()]; len(list) > 0 {
		return l.sites[list[len(list)-1].machine.site]
	}
	if named != nil && (named.routers[past.Router] || named.routers[""]) { // it has replaced its router, or does not know it
		return named
	}
	return nil
}
