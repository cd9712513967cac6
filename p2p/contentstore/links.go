package contentstore

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
)

// Hard links let the store and a package manager share a file that is written to disk only once. The store does not
// change the modification time of a file that has a second link.

// LinkTo verifies content, and makes path a hard link to it. The payloads of the swarm cannot be linked.
func (s *Store) LinkTo(sum, path string) error {
	item, ok := s.Get(sum)
	if !ok || item.InfoHash != "" {
		return ErrNotFound
	}
	if err := s.verifyHash(sum); err != nil {
		return err
	}
	return os.Link(s.filePath(&item), path)
}

// AddLink verifies the file at path, and adds it to the store as a hard link.
func (s *Store) AddLink(path string, item Item) error {
	if err := verifyFile(path, item); err != nil {
		return err
	}
	release, err := s.ReserveDownload(item.SHA256, item.Size)
	if err != nil {
		return err
	}
	defer release()
	partial := s.Partial(item.SHA256 + ".link")
	if err := os.Link(path, partial); err != nil {
		return err
	}
	if err := s.AddFile(partial, item); err != nil {
		return errors.Join(err, os.Remove(partial))
	}
	return nil
}

// verifyFile returns an error unless path is a regular file with the content of item.
func verifyFile(path string, item Item) error {
	info, err := os.Lstat(path)
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() || info.Size() != item.Size {
		return fmt.Errorf("%w: %s", ErrCorrupt, item.SHA256)
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.Copy(io.Discard, &verifiedReader{ReadCloser: f, item: item, sum: sha256.New(), corrupt: func() {}})
	return err
}
