package plan

import "time"

// NodeCopies is the default maximum number of copies of a payload that a node uploads to the agents of its region.
// Agents that no peer serves are exempt.
const NodeCopies = 1.3

// Link has the rates of a machine, in bytes per second; math.Inf(1) if there is no
// limit.
type Link struct{ Up, Down float64 }

// Bound returns a lower bound on the time in which one node can distribute size bytes to all agents (the fluid model
// of Kumar and Ross, 2006). The node must send each byte once, the slowest agent must receive it, and every copy
// must leave through some uplink. The node sends at most copies copies; 0 means no limit.
//
// The rates count bytes on the wire, so headers make the bound unreachable.
func Bound(size int64, node Link, agents []Link, copies float64) time.Duration {
	f := float64(size)
	n := float64(len(agents))
	slowest := node.Up
	uplinks := 0.0
	for _, a := range agents {
		slowest = min(slowest, a.Down)
		uplinks = uplinks + a.Up
	}
	seconds := max(f/slowest, n*f/(node.Up+uplinks))
	if copies > 0 && n > copies {
		seconds = max(seconds, (n-copies)*f/uplinks)
	}
	return time.Duration(seconds * float64(time.Second))
}
