package p2p

import (
	"time"

	"github.com/anacrolix/torrent"
)

// unusedTime is how long a peer may take nothing of a complete payload and keep its connection.
const unusedTime = 2 * time.Minute

// lastUploads has the bytes that each connection has uploaded, and since when they have not grown.
type lastUploads map[*torrent.PeerConn]lastUpload

type lastUpload struct {
	bytes int64
	at    time.Time
}

// closeUnused closes the connections of a complete payload whose peers are complete too, or take nothing. The
// library can leave two seeders interested in each other, and their keep-alives and announces would never end.
// It returns the argument for the next call.
func (sh *share) closeUnused(before lastUploads) lastUploads {
	open := lastUploads{}
	for _, pc := range sh.torrent.Load().PeerConns() {
		stats := pc.Stats()
		last, known := before[pc]
		if bytes := stats.BytesWrittenData.Int64(); !known || bytes != last.bytes {
			last = lastUpload{bytes, time.Now()}
		}
		// The first call leaves time for the last have messages, which tell a node that this machine is complete.
		if !known || stats.RemotePieceCount < sh.payload.Pieces && time.Since(last.at) < unusedTime {
			open[pc] = last
			continue
		}
		for _, c := range sh.entrance.to(pc.RemoteAddr.String()) {
			_ = c.Close()
		}
	}
	return open
}
