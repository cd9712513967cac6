package piecestore

import (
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
// The link is called fileLink, and fileData is then empty. Agents up to 1.1.0 take that for an unfinished download,
// and remove the directory in time. If the link were fileData, they would "repair" an edited file in place.

// fileLink is the name of the hard link to the installed file.
const fileLink = "link"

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

// IsLinked reports whether a payload's data is a file that is installed, or was at some time.
func (s *Store) IsLinked(h metainfo.Hash) bool { return isLinked(s.dir(h)) }

// IsInstalled reports whether a payload's data is a file that is installed now, so that removing the payload would free
// no disk space.
func (s *Store) IsInstalled(h metainfo.Hash) bool { return durable.IsLinked(dataPath(s.dir(h))) }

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
	next := link + ".next"
	if err := removeIfExists(next); err != nil {
		return err
	}
	if err := os.Link(path, next); err != nil {
		return err
	}
	return durable.Rename(next, link)
}

// unlink gives a linked payload a data file of its own again, with those pieces of the linked file that are still
// correct. So only the changed pieces have to be downloaded. hashes is nil if the info dictionary is not known.
func (p *Payload) unlink(hashes []byte) error {
	link := filepath.Join(p.dir, fileLink)
	if err := p.clearBits(); err != nil {
		return err
	}
	if err := p.create(); err != nil {
		return err
	}
	if old, err := os.Open(link); err == nil {
		defer old.Close()
		if err := p.recoverPieces(old, hashes); err != nil {
			return err
		}
	}
	return diskError("unlink payload", removeIfExists(link))
}
