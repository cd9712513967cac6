package p2p

import (
	"os"
	"path/filepath"
	"time"

	"redflag/p2p/infodict"
	"redflag/p2p/peers"

	"github.com/anacrolix/torrent"
	"github.com/anacrolix/torrent/metainfo"
	"github.com/anacrolix/torrent/storage"
)

// BreakDisk makes every write to an open payload fail. Nothing may be written at
// the same time.
func (s *Swarm) BreakDisk(infoHash string) error {
	hash, err := infodict.ParseHash(infoHash)
	if err != nil {
		return err
	}
	return s.store.Get(hash).FailWrites()
}

// RecheckChanged looks at once for payloads that have changed on disk.
func (s *Swarm) RecheckChanged() { s.recheckChanged() }

// ChangeInterval is the time between two looks for payloads that have changed on disk.
const ChangeInterval = changeInterval

// CloseIdle looks at once for payloads that nobody fetches.
func (s *Swarm) CloseIdle() { s.closeIdle() }

// SetPatience sets how long a peer may hold requests without delivering a block.
func (s *Swarm) SetPatience(d time.Duration) { s.stallTimeout.Store(int64(d)) }

// ClientID is the BitTorrent peer id of an identity.
var ClientID = peers.ClientID

// ServeFalseInfo serves an info dictionary under an info hash that is not its
// own, and a payload of zeros for it.
func (s *Swarm) ServeFalseInfo(infoHash string, info []byte, dir string) error {
	hash, err := infodict.ParseHash(infoHash)
	if err != nil {
		return err
	}
	l, err := infodict.Parse(info)
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(dir, infodict.Name), make([]byte, l.Length), 0o600); err != nil {
		return err
	}
	whole := storage.NewMapPieceCompletion()
	for i := range infodict.CountPieces(l.Length, l.PieceLength) {
		if err := whole.Set(metainfo.PieceKey{InfoHash: hash, Index: i}, true); err != nil {
			return err
		}
	}
	s.client.AddTorrentOpt(torrent.AddTorrentOpts{
		InfoHash:                 hash,
		InfoBytes:                info,
		Storage:                  storage.NewFileWithCompletion(dir, whole),
		DisableInitialPieceCheck: true,
	})
	return nil
}

// SetFirstBan sets how long a peer's first ban lasts.
func (s *Swarm) SetFirstBan(d time.Duration) { s.registry.SetFirstBan(d) }
