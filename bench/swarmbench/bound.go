//go:build linux

package main

import (
	"time"

	"redflag/internal/testing/netlab"
	"redflag/p2p/plan"
)

// bound returns the shortest time in which size bytes can reach all agents, if the node
// sends them copies times at most; 0 sets no limit.
func bound(node netlab.Link, agents []netlab.Link, size int64, copies float64) time.Duration {
	link := func(l netlab.Link) plan.Link {
		return plan.Link{Up: l.Up.BytesPerSecond(), Down: l.Down.BytesPerSecond()}
	}
	links := make([]plan.Link, len(agents))
	for i, a := range agents {
		links[i] = link(a)
	}
	return plan.Bound(size, link(node), links, copies)
}
