package workaround

import "github.com/anacrolix/torrent"

// Wake makes the BitTorrent library recompute its requests for all connections that have no requests and whose peers
// have the given piece of t. It reports whether the library wants the piece at all.
//
// The BitTorrent library adds no requests when a reject leaves a connection without any, and every cancelled request
// is answered with a reject. From then on nothing is requested from that peer until it announces another piece,
// which never happens if it has announced all pieces. The library looks at its requests again when a piece becomes
// wanted, so Wake takes the piece's priority away for a moment.
func Wake(t *torrent.Torrent, piece int) bool {
	state := t.PieceState(piece)
	if state.Priority == torrent.PiecePriorityNone || state.Checking || state.Marking {
		return false
	}
	t.Piece(piece).SetPriority(torrent.PiecePriorityNone)
	t.Piece(piece).SetPriority(state.Priority)
	return true
}
