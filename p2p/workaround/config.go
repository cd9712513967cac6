package workaround

import (
	"reflect"
	"time"

	"github.com/anacrolix/torrent"
	pp "github.com/anacrolix/torrent/peer_protocol"
)

// keepAlive is the interval of keep-alive messages on a connection that is of
// use. The library can lose the wake-up of a connection's writer, and then sends
// no requests before the next keep-alive. One costs 32 bytes on the wire.
const keepAlive = time.Second

// Configure sets the options that answer a defect.
func Configure(c *torrent.ClientConfig) {
	c.KeepAliveTimeout = keepAlive
	// With a budget of unverified bytes the library considers the rarest pieces
	// only. Of a payload beyond the budget, those are pieces that no peer has yet.
	c.MaxUnverifiedBytes = 0
	// A torrent that has its info dictionary, but no priorities yet, refuses connections. A neighbour dials again
	// only after its next announce, and until then both fetch the same pieces over their site's link.
	c.AlwaysWantConns = true
}

// StopWebseedTimer stops the timer with which a client plans requests to webseeds every five seconds, although
// DisableWebseeds is set. The library has no option for that, and starts the timer again only when it has fired.
// Call it right after NewClient. It reports whether it has stopped the timer.
func StopWebseedTimer(c *torrent.Client) bool {
	timer := reflect.ValueOf(c).Elem().FieldByName("webseedRequestTimer")
	return timer.IsValid() && timer.Type() == reflect.TypeFor[*time.Timer]() && !timer.IsNil() && (*time.Timer)(timer.UnsafePointer()).Stop()
}

// IgnoreWriteErrors keeps a failed write, as on a full disk, from ending the process. The library
// would call DisallowDataDownload, after which one of its own checks sometimes panics. The caller
// learns of the error from its storage, and drops the torrent.
func IgnoreWriteErrors(t *torrent.Torrent) { t.SetOnWriteChunkError(func(error) {}) }

// ExtensionSite is the extension of machines that divide the pieces within their site. A message
// to a node says that the sender divides pieces, so the node may show it all of them. A message to a neighbour
// says which pieces the sender fetches.
const ExtensionSite pp.ExtensionName = "redflag_site"

// NumberSite is the number of ExtensionSite in messages to this machine.
const NumberSite pp.ExtensionNumber = 2

// Extensions are the extensions of the protocol that a connection may speak
// (BEP 10). Holepunching is left out: it would have this machine dial whatever
// address a peer names.
var Extensions = torrent.LocalLtepProtocolMap{Index: []pp.ExtensionName{pp.ExtensionNameMetadata, ExtensionSite}, NumBuiltin: 1}
