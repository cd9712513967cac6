package p2p

import (
	"context"
	"log/slog"

	"github.com/hashicorp/go-hclog"
)

// Keys of log lines.
const (
	keyInfoHash = "info_hash"
	keyPeer     = "peer"
	keyPeers    = "peers"
	keyPiece    = "piece"
)

// libraryLog passes warnings of the BitTorrent library on as debug lines. This package logs what operators need to
// know.
type libraryLog struct{ to hclog.Logger }

// Enabled implements slog.Handler.
func (libraryLog) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelWarn }

// Handle implements slog.Handler.
func (h libraryLog) Handle(_ context.Context, r slog.Record) error {
	h.to.Debug("torrent library warning", "warning", r.Message)
	return nil
}

// WithAttrs implements slog.Handler.
func (h libraryLog) WithAttrs([]slog.Attr) slog.Handler { return h }

// WithGroup implements slog.Handler.
func (h libraryLog) WithGroup(string) slog.Handler { return h }
