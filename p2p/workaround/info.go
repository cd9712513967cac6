package workaround

import "github.com/anacrolix/torrent"

// HasInfo reports whether t has its info dictionary and its pieces can be used. The BitTorrent library's Info
// returns the dictionary before the pieces exist, and Piece does not wait for them.
func HasInfo(t *torrent.Torrent) bool {
	select {
	case <-t.GotInfo():
		return true
	default:
		return false
	}
}
