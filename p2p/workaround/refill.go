package workaround

import (
	"reflect"

	"github.com/anacrolix/torrent"
)

// The BitTorrent library requests blocks in batches. It begins with one block, doubles that each time, and sends the
// next batch when the last has arrived. So the link is idle for one round trip after each batch. There is no option
// for that, so these functions set private fields. They must run in a callback of the library, which holds its lock.

var (
	fieldPeak   = fieldOf("peakRequests")
	fieldUpdate = fieldOf("needRequestUpdate")
	fieldWriter = fieldOf("messageWriter", "writeCond")
)

// OpenWindow lets the BitTorrent library send up to c.PeerMaxRequests requests in its next batch, instead of
// starting small.
func OpenWindow(c *torrent.PeerConn) { fieldPeak.valueIn(c).SetInt(int64(c.PeerMaxRequests)) }

// Refill makes the BitTorrent library add requests to those that are outstanding, up to c.PeerMaxRequests.
func Refill(c *torrent.PeerConn) {
	OpenWindow(c)
	fieldUpdate.valueIn(c).SetString("refill")
	fieldWriter.valueIn(c).Addr().Interface().(interface{ Broadcast() }).Broadcast() //nolint:forcetypeassert // TestRefill checks the type
}

// field is the index path of a private field of torrent.PeerConn, for reflect.Value.FieldByIndex.
type field []int

func fieldOf(names ...string) (way field) {
	in := reflect.TypeFor[torrent.PeerConn]()
	for _, name := range names {
		f, ok := in.FieldByName(name)
		if !ok {
			panic("this version of the BitTorrent library has no field " + name)
		}
		way = append(way, f.Index...)
		in = f.Type
	}
	return way
}

func (f field) valueIn(c *torrent.PeerConn) reflect.Value {
	private := reflect.ValueOf(c).Elem().FieldByIndex(f)
	return reflect.NewAt(private.Type(), private.Addr().UnsafePointer()).Elem()
}
