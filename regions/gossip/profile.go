package gossip

import (
	"time"

	"github.com/hashicorp/memberlist"
)

// profile is memberlist's LAN profile, adapted to streams between continents.
//
// The WAN profile declares a node dead after 35 to 40 s, which is too long to
// show agents and operators a wrong state. The LAN profile needs about 6 s but
// allows 500 ms for a ping, less than one lost segment costs on a path of 300 ms.
// With a timeout of 1 s every 2 s, a dead node is detected in 10 to 25 s. A slow
// stream setup, with two handshakes each way, does not count as dead, because
// memberlist then tries a direct stream, which needs three round trips.
func profile() *memberlist.Config {
	conf := memberlist.DefaultLANConfig()
	conf.ProbeInterval = 2 * time.Second
	conf.ProbeTimeout = time.Second
	// A node may return under another address. Its certificate proves that it is
	// the same one, so its name need not stay reserved.
	conf.DeadNodeReclaimTime = time.Second
	// Messages have a few hundred bytes, and without compression the size of a
	// stream on the wire bounds its content.
	conf.EnableCompression = false
	// The exchange of the whole membership only repairs lost broadcasts, and costs a handshake.
	conf.PushPullInterval = time.Hour
	return conf
}
