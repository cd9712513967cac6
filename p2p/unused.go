package p2p

import (
	"time"

	"github.com/anacrolix/torrent"
)

// unusedTime is how long a peer may download nothing of a complete payload before its connection is closed.
const unusedTime = 2 * time.Minute

// lastUploads records for each connection how many bytes were uploaded, and when that number last changed.
type lastUploads map[*torrent.PeerConn]lastUpload

type lastUpload struct {
	bytes int64
	at    time.Time
}

// closeUnused closes the connections of a complete payload whose peers are complete too, or have downloaded nothing
// for unusedTime. Otherwise the BitTorrent library could leave two seeds connected for ever, with endless keep-alives
// and announces. The result records the uploads of the remaining connections, and the caller passes it to the next
// call as before.
func (sh *share) closeUnused(before lastUploads) lastUploads {
	open := lastUploads{}
	for _, pc := range sh.torrent.Load().PeerConns() {
		stats := pc.Stats()
		last, known := before[pc]
		if bytes := stats.BytesWrittenData.Int64(); !known || bytes != last.bytes {
			last = lastUpload{bytes, time.Now()}
		}
		// Keep a connection that is seen for the first time, so that the last have messages can tell a node that
		// this machine is complete.
		if !known || (stats.RemotePieceCount < sh.payload.Pieces && time.Since(last.at) < unusedTime) {
			open[pc] = last
			continue
		}
		for _, c := range sh.conns.byAddr(pc.RemoteAddr.String()) {
			_ = c.Close()
		}
	}
	return open
}
