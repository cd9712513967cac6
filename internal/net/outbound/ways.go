package outbound

import (
	"sync"
	"time"
)

// smallTime is how long connections use small packets after a stall. If packet size did not cause the
// stall, the cost is 1 % more header overhead.
const smallTime = 24 * time.Hour

// way holds what earlier connections have shown about the route to a host.
type way struct {
	known        bool
	withoutProxy bool // the proxy failed, and a direct connection worked
	smallUntil   time.Time
}

// small reports whether large packets seem to be lost.
func (w way) small() bool { return time.Now().Before(w.smallUntil) }

// ways holds the route to each address. All dialers of the process share it, because it describes
// the network of the machine.
var ways = struct {
	sync.Mutex
	to map[string]way
}{to: map[string]way{}}

// maxWays bounds the number of addresses in ways.
const maxWays = 1024

func wayTo(addr string) way {
	ways.Lock()
	defer ways.Unlock()
	return ways.to[addr]
}

// change updates the route to addr, and reports whether it has changed.
func change(addr string, update func(*way)) bool {
	ways.Lock()
	defer ways.Unlock()
	before := ways.to[addr]
	after := before
	update(&after)
	if _, known := ways.to[addr]; !known && len(ways.to) >= maxWays {
		clear(ways.to)
	}
	ways.to[addr] = after
	return after != before
}
