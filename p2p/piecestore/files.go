package piecestore

import (
	"math/bits"
	"os"
	"path/filepath"
	"time"

	"redflag/p2p/infodict"

	"github.com/anacrolix/torrent/metainfo"
)

// Unfinished returns the info hashes of payloads that are not in use and were
// last written before a time.
func (s *Store) Unfinished(before time.Time, inUse func(metainfo.Hash) bool) (found []string) {
	entries, err := os.ReadDir(s.root)
	if err != nil {
		return nil
	}
	for _, entry := range entries {
		hash, err := infodict.ParseHash(entry.Name())
		if err != nil || inUse(hash) {
			continue
		}
		st, err := os.Stat(filepath.Join(s.root, entry.Name(), fileData))
		if err == nil && st.ModTime().Before(before) {
			found = append(found, entry.Name())
		}
	}
	return found
}

// StoredBytes returns how many bytes of a payload are verified and on disk.
func (s *Store) StoredBytes(h metainfo.Hash, length, pieceLength int64) (bytes int64) {
	stored, _ := newPayload(s.dir(h), length, pieceLength).storedBits()
	for _, b := range stored {
		bytes += int64(bits.OnesCount8(b)) * pieceLength
	}
	return min(bytes, length)
}

// Stored returns how many bytes of a payload are verified and on disk, or zero if its info dictionary is not on
// disk.
func (s *Store) Stored(h metainfo.Hash) int64 {
	info, err := readInfo(s.dir(h), h)
	if err != nil {
		return 0
	}
	return s.StoredBytes(h, info.Length, info.PieceLength)
}

// Layout returns the dimensions of a payload whose info dictionary is on disk.
func (s *Store) Layout(h metainfo.Hash) (infodict.Layout, error) { return readInfo(s.dir(h), h) }

// OpenData opens a payload for reading.
func (s *Store) OpenData(infoHash string) (*os.File, error) {
	f, err := os.Open(dataPath(filepath.Join(s.root, infoHash)))
	if err != nil {
		return nil, diskError("open payload", err)
	}
	return f, nil
}

// MarkUsed records when a payload was last used.
func (s *Store) MarkUsed(infoHash string, at time.Time) error {
	return (&Payload{dir: filepath.Join(s.root, infoHash)}).markUsed(at)
}

// markUsed records when the payload was last used. The record is the modification
// time of the info dictionary, a file that otherwise never changes.
func (p *Payload) markUsed(at time.Time) error {
	return diskError("record use", os.Chtimes(filepath.Join(p.dir, fileInfo), at, at))
}

// LastUse returns the time of the last MarkUsed, or else the time at which the
// payload became complete; the zero time if it is not in the store.
func (s *Store) LastUse(infoHash string) time.Time {
	st, err := os.Stat(filepath.Join(s.root, infoHash, fileInfo))
	if err != nil {
		return time.Time{}
	}
	return st.ModTime()
}
