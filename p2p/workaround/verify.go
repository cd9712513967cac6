package workaround

import (
	"context"

	"github.com/anacrolix/torrent"
)

// VerifyPiece has the BitTorrent library hash a piece of t and returns once that is done. The caller must keep t
// from being dropped meanwhile: asked to verify a piece of a closed torrent, the library never releases its lock.
func VerifyPiece(ctx context.Context, t *torrent.Torrent, piece int) error {
	return t.Piece(piece).VerifyDataContext(ctx)
}
