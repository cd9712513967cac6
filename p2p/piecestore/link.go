package piecestore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/anacrolix/torrent/metainfo"

	"redflag/internal/base/durable"
)

// An agent shares an installed file through a hard link, instead of keeping a copy. The store never writes to such a
// file: it belongs to the machine, whose programs may run it or change it.
//
// The link is called fileLink, and fileData is then empty. After a rollback of the agent, a binary without links takes
// that for an unfinished download, and removes the directory in time. If the link were fileData, it would
// "repair" an edited file in place.

const (
	fileLink     = "link"      // the hard link to the installed file
	fileNextLink = "link.next" // that link while it is being made
)

// isLinked reports whether the payload in dir has its data in fileLink.
func isLinked(dir string) bool {
	if _, err := os.Lstat(filepath.Join(dir, fileLink)); err != nil {
		return false
	}
	own, err := os.Stat(filepath.Join(dir, fileData))
	return errors.Is(err, fs.ErrNotExist) || (err == nil && own.Size() == 0)
}

// dataPath returns the file that has the data of the payload in dir.
func dataPath(dir string) string {
	if isLinked(dir) {
		return filepath.Join(dir, fileLink)
	}
	return filepath.Join(dir, fileData)
}

// HasLink reports whether a payload has a link to a file that is installed, or was at some time.
func (s *Store) HasLink(h metainfo.Hash) bool {
	_, err := os.Lstat(filepath.Join(s.dir(h), fileLink))
	return err == nil
}

// IsInstalled reports whether a payload's data is a file that is installed now, so that removing the payload would free
// no disk space.
func (s *Store) IsInstalled(h metainfo.Hash) bool {
	return isLinked(s.dir(h)) && durable.IsLinked(filepath.Join(s.dir(h), fileLink))
}

// LinkTo makes a complete payload use the file at path, and deletes the store's own copy. The caller guarantees that the
// file has the payload's content. Peers keep getting blocks meanwhile.
func (p *Payload) LinkTo(path string) error {
	p.syncMu.Lock()
	defer p.syncMu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.isSynced() {
		return ErrNotComplete
	}
	defer removeStaleLinks(p.dir)
	link := filepath.Join(p.dir, fileLink)
	if err := p.makeLink(path, link); err != nil {
		return fmt.Errorf("link payload: %w", err)
	}
	readOnly, err := os.Open(link) // a program cannot start while its file is open for writing
	if err != nil {
		return diskError("open payload", err)
	}
	if err := durable.WriteFile(filepath.Join(p.dir, fileData), nil, 0o600); err != nil {
		return errors.Join(diskError("delete the copy of a payload", err), readOnly.Close())
	}
	p.dataMu.Lock()
	_ = p.data.Close() // it is synced
	p.data = readOnly
	p.dataMu.Unlock()
	return p.writeStamp()
}

// makeLink makes link a hard link to the file at path, unless it is one already.
func (p *Payload) makeLink(path, link string) error {
	file, err := os.Lstat(path)
	if err != nil {
		return err
	}
	if !file.Mode().IsRegular() || file.Size() != p.Length {
		return fmt.Errorf("%s is not a file of %d bytes", path, p.Length)
	}
	if old, err := os.Lstat(link); err == nil && os.SameFile(old, file) {
		return nil
	}
	next := filepath.Join(p.dir, fileNextLink)
	if err := removeIfExists(next); err != nil {
		return err
	}
	if err := os.Link(path, next); err != nil {
		return err
	}
	return durable.Rename(next, link)
}

// removeStaleLinks removes the links that a complete payload does not use. An interrupted LinkTo leaves them, and so does a
// download by a binary without links. After an error they only take disk space, until the payload is removed.
func removeStaleLinks(dir string) {
	_ = os.Remove(filepath.Join(dir, fileNextLink))
	if !isLinked(dir) {
		_ = os.Remove(filepath.Join(dir, fileLink))
	}
}

// Unlink gives a payload whose linked file has changed a data file of its own again, with those pieces of the linked file
// that are still correct. So only the others have to be downloaded. The payload must not be in use.
func (s *Store) Unlink(ctx context.Context, h metainfo.Hash) error {
	info, err := readInfo(s.dir(h), h)
	if err != nil {
		return err
	}
	p := newPayload(s.dir(h), info.Length, info.PieceLength)
	defer p.close()
	if err := p.readBits(); err != nil {
		return err
	}
	if err := p.create(); err != nil {
		return err
	}
	link := filepath.Join(p.dir, fileLink)
	old, err := os.Open(link)
	if err != nil {
		return diskError("open payload", err)
	}
	defer old.Close()
	defer context.AfterFunc(ctx, func() { _ = old.Close() })()
	if err := p.recoverPieces(old, info.Hashes); err != nil || ctx.Err() != nil {
		return cmp.Or(err, context.Cause(ctx)) // the link stays for the next call
	}
	return diskError("unlink payload", os.Remove(link))
}
