package gossip

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// keptTrips is the number of measurements of which the shortest counts. A ping takes longer if it has to open a stream.
const keptTrips = 3

// trips measures the round trips to other nodes, with the pings that memberlist sends anyway. It remembers dead nodes
// too: their round trips tell which node is near a region without a living one.
type trips struct {
	mu   sync.Mutex
	byID map[string][]time.Duration // the last keptTrips measurements
}

// AckPayload implements memberlist.PingDelegate. Any payload marks the answer as a real one.
func (*trips) AckPayload() []byte { return []byte{1} }

// NotifyPingComplete implements memberlist.PingDelegate. An answer that this node has made itself has no payload.
func (t *trips) NotifyPingComplete(n *memberlist.Node, rtt time.Duration, payload []byte) {
	if len(payload) == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	all := append(t.byID[n.Name], rtt)
	t.byID[n.Name] = all[max(0, len(all)-keptTrips):]
}

// shortest returns the round trip to each node that was ever measured.
func (t *trips) shortest() map[string]time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := map[string]time.Duration{}
	for id, all := range t.byID {
		out[id] = max(slices.Min(all), time.Microsecond) // 0 would mean unknown
	}
	return out
}
