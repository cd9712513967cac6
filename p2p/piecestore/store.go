package piecestore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/anacrolix/torrent/metainfo"
	"github.com/anacrolix/torrent/storage"

	"redflag/internal/base/durable"
	"redflag/p2p/infodict"
)

// The files of a payload, in a directory named by its info hash.
const (
	fileData   = "data"   // the payload itself, sparse until complete
	fileInfo   = "info"   // the bencoded info dictionary
	filePieces = "pieces" // one bit per piece: verified and on disk
	// A complete payload also has the file fileStamp, and may have fileLink.
)

// Store keeps each payload in a directory, and implements the storage interface of the BitTorrent library. It takes
// no other lock while it holds its own, because the library calls it with the library's lock held.
type Store struct {
	root      string
	falseInfo func(metainfo.Hash) // called when a peer has sent a false info dictionary

	mu       sync.Mutex
	payloads map[metainfo.Hash]*Payload
}

var _ storage.ClientImplCloser = (*Store)(nil)

// Open opens the store in a directory, which it creates if necessary. falseInfo is called when a peer has sent a
// false info dictionary, with the BitTorrent library's lock held.
func Open(root string, falseInfo func(metainfo.Hash)) (*Store, error) {
	// Payloads may contain files for a single user, which other users of the machine
	// must not read here.
	if err := errors.Join(os.MkdirAll(root, 0o700), os.Chmod(root, 0o700)); err != nil {
		return nil, diskError("open piece store", err)
	}
	return &Store{root: root, falseInfo: falseInfo, payloads: make(map[metainfo.Hash]*Payload)}, nil
}

func (s *Store) dir(h metainfo.Hash) string { return filepath.Join(s.root, h.HexString()) }

// Get returns an open payload; nil if there is none.
func (s *Store) Get(h metainfo.Hash) *Payload {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.payloads[h]
}

func (s *Store) put(h metainfo.Hash, p *Payload) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.payloads[h] = p
}

// Release closes the files of a payload and leaves them on disk.
func (s *Store) Release(h metainfo.Hash) {
	s.mu.Lock()
	p := s.payloads[h]
	delete(s.payloads, h)
	s.mu.Unlock()
	if p != nil {
		p.close()
	}
}

// LoadComplete opens each complete payload and passes it to take. It returns the payloads that are marked as
// complete but have no valid stamp file; the caller must Recheck them.
func (s *Store) LoadComplete(take func(metainfo.Hash, *Payload)) (doubtful []metainfo.Hash, err error) {
	dirs, err := os.ReadDir(s.root)
	if err != nil {
		return nil, diskError("list piece store", err)
	}
	for _, d := range dirs {
		h, err := infodict.ParseHash(d.Name())
		if err != nil || !d.IsDir() {
			continue
		}
		p, err := s.Load(h)
		switch {
		case err == nil:
			take(h, p)
		case errors.Is(err, errNoStamp):
			doubtful = append(doubtful, h)
		}
	}
	return doubtful, nil
}

// Load opens a complete payload for reading.
func (s *Store) Load(h metainfo.Hash) (*Payload, error) {
	info, err := readInfo(s.dir(h), h)
	if err != nil {
		return nil, err
	}
	p := newPayload(s.dir(h), info.Length, info.PieceLength)
	p.info = info.Encode()
	if err := p.readBits(); err != nil {
		return nil, err
	}
	if !p.IsComplete() && isLinked(p.dir) && p.hasValidStamp() { // a binary without links has cleared the bits
		return nil, errNoStamp
	}
	if !p.IsComplete() {
		return nil, ErrNotComplete
	}
	removeStaleLinks(p.dir)
	if !p.hasValidStamp() {
		return nil, errNoStamp
	}
	p.signalIfComplete()
	p.data, err = os.Open(dataPath(p.dir))
	if err != nil {
		return nil, diskError("open payload", err)
	}
	s.put(h, p)
	return p, nil
}

// Prepare opens a payload for fetching, with the pieces that an earlier fetch
// left.
func (s *Store) Prepare(h metainfo.Hash, length, pieceLength int64) (*Payload, error) {
	dir := s.dir(h)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, diskError("make payload directory", err)
	}
	p := newPayload(dir, length, pieceLength)
	info, err := readInfo(dir, h)
	switch {
	case err == nil && (info.Length != length || info.PieceLength != pieceLength):
		return nil, fmt.Errorf("%w: the info dictionary on disk says %d bytes in pieces of %d", infodict.ErrMismatch, info.Length, info.PieceLength)
	case err == nil:
		p.info = info.Encode()
		err = p.readBits()
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, infodict.ErrInvalid):
		err = p.writeBits() // no piece can have been verified without an info dictionary
	}
	if err == nil && p.IsComplete() && !p.hasValidStamp() {
		err = p.clearBits()
	}
	if err == nil {
		err = p.create()
	}
	if err == nil && p.info != nil {
		err = p.recoverPieces(p.data, info.Hashes)
	}
	if err != nil {
		p.close()
		return nil, err
	}
	p.signalIfComplete()
	s.put(h, p)
	return p, nil
}

// Import moves a complete file into the store by renaming it.
func (s *Store) Import(h metainfo.Hash, t infodict.Torrent, path string) (*Payload, error) {
	dir := s.dir(h)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, diskError("make payload directory", err)
	}
	p := newPayload(dir, t.Length, t.PieceLength)
	p.setAllBits()
	// The bitfield and the stamp are written last, so that after a crash the payload does not count as complete.
	steps := []func() error{
		func() error { return durable.SyncFile(path) },
		func() error { return removeIfExists(filepath.Join(dir, filePieces)) },
		func() error { return removeIfExists(filepath.Join(dir, fileStamp)) },
		func() error { return os.Rename(path, filepath.Join(dir, fileData)) },
		func() error { return p.setInfo(t.Info) },
		p.writeBits,
		p.writeStamp,
		func() error { return durable.SyncDir(s.root) },
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return nil, diskError("import payload", err)
		}
	}
	p, err := s.Load(h)
	if err == nil {
		p.adoptChecksums(t.Checksums)
	}
	return p, err
}

// Remove deletes a payload from disk. It deletes the bitfield first, so that a crash leaves no piece marked without
// its data.
func (s *Store) Remove(h metainfo.Hash) error {
	s.Release(h)
	if err := removeIfExists(filepath.Join(s.dir(h), filePieces)); err != nil {
		return diskError("remove payload", err)
	}
	if err := os.RemoveAll(s.dir(h)); err != nil {
		return diskError("remove payload", err)
	}
	return nil
}

// OpenTorrent implements storage.ClientImpl. The BitTorrent library calls it as soon as it has an info dictionary,
// from disk or from peers. It checks the hash of the dictionary, which the library does not: see package workaround.
func (s *Store) OpenTorrent(_ context.Context, info *metainfo.Info, h metainfo.Hash) (storage.TorrentImpl, error) {
	p := s.Get(h)
	if p == nil {
		return storage.TorrentImpl{}, errNotOpen
	}
	l, err := infodict.FromLibrary(info)
	if err != nil || metainfo.HashBytes(l.Encode()) != h {
		s.falseInfo(h)
		return storage.TorrentImpl{}, infodict.ErrWrongHash
	}
	if err := p.acceptInfo(l); err != nil {
		p.Fail(err)
		return storage.TorrentImpl{}, err
	}
	return storage.TorrentImpl{
		Piece: func(at metainfo.Piece) storage.PieceImpl { return &piece{p, at} },
		Close: func() error { return nil }, // Release closes the files
	}, nil
}

// Close implements storage.ClientImplCloser.
func (s *Store) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for h, p := range s.payloads {
		p.close()
		delete(s.payloads, h)
	}
	return nil
}

func readInfo(dir string, h metainfo.Hash) (infodict.Layout, error) {
	b, err := durable.ReadFile(filepath.Join(dir, fileInfo), infodict.MaxSize)
	if err != nil {
		return infodict.Layout{}, diskError("read info dictionary", err)
	}
	if metainfo.HashBytes(b) != h {
		return infodict.Layout{}, fmt.Errorf("%w: %w", infodict.ErrInvalid, infodict.ErrWrongHash)
	}
	return infodict.Parse(b)
}
