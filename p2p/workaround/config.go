package workaround

import (
	"reflect"
	"time"

	"github.com/anacrolix/torrent"
	pp "github.com/anacrolix/torrent/peer_protocol"
)

// keepAlive is the interval of keep-alive messages. It is short, because the BitTorrent library can miss the wake-up
// of a connection's writer, and then sends no requests until the next keep-alive. Each costs 32 bytes on the wire.
const keepAlive = time.Second

// Configure sets the client options that work around defects of the BitTorrent library.
func Configure(c *torrent.ClientConfig) {
	c.KeepAliveTimeout = keepAlive
	// Turn off the limit on unverified bytes. With it, the BitTorrent library requests only the rarest pieces, and
	// in a large payload those are pieces that no peer has yet.
	c.MaxUnverifiedBytes = 0
	// Accept connections even before any piece is wanted. A refused machine of the same site would dial again only
	// after its next announce, and until then both would fetch the same pieces from outside.
	c.AlwaysWantConns = true
}

// StopWebseedTimer stops the timer with which a client plans requests to webseeds every five seconds, although
// DisableWebseeds is set. The BitTorrent library has no option for that, and starts the timer again only when it has
// fired. Call it right after NewClient. It reports whether it has stopped the timer.
func StopWebseedTimer(c *torrent.Client) bool {
	timer := reflect.ValueOf(c).Elem().FieldByName("webseedRequestTimer")
	return timer.IsValid() && timer.Type() == reflect.TypeFor[*time.Timer]() && !timer.IsNil() && (*time.Timer)(timer.UnsafePointer()).Stop()
}

// IgnoreWriteErrors keeps a failed write, as on a full disk, from ending the process. The BitTorrent library would
// call DisallowDataDownload, after which one of its own checks sometimes panics. The caller learns of the error from
// its storage, and drops the torrent.
func IgnoreWriteErrors(t *torrent.Torrent) { t.SetOnWriteChunkError(func(error) {}) }

// ExtensionSite is the name of the protocol extension (BEP 10) with which the machines of a site divide a download.
// Sent to a machine of the site, a message lists the pieces that the sender fetches. Sent to a node, it asks the
// node to announce all its pieces.
const ExtensionSite pp.ExtensionName = "redflag_site"

// NumberSite is the number of ExtensionSite in messages to this machine.
const NumberSite pp.ExtensionNumber = 2

// Extensions are the extensions of the protocol that a connection may speak
// (BEP 10). Holepunching is left out: it would have this machine dial whatever
// address a peer names.
var Extensions = torrent.LocalLtepProtocolMap{Index: []pp.ExtensionName{pp.ExtensionNameMetadata, ExtensionSite}, NumBuiltin: 1}
