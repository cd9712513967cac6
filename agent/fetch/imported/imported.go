// Package imported keeps the files that the machine's administrator has brought on a stick, by their SHA-256, outside all
// quotas.
//
// It must never give a file any authority: only a signed command makes a machine look for a SHA-256.
package imported

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/trust"
)

// Life is how long a file stays after its last import.
const Life = 90 * 24 * time.Hour

// Store is the folder with the files. It is safe for concurrent use.
type Store struct{ dir string }

// In returns the store in an agent's data directory.
func In(dataDir string) Store { return Store{filepath.Join(dataDir, "imported")} }

func (s Store) path(sha256 string) string { return filepath.Join(s.dir, sha256) }

// Add keeps content, if r has its bytes.
func (s Store) Add(c api.Content, r io.Reader) error {
	if err := errors.Join(c.Validate(), durable.MkdirAll(s.dir, 0o700)); err != nil {
		return err
	}
	file, err := os.CreateTemp(s.dir, "partial.*")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name()) //nolint:errcheck // after the rename it is gone
	if err = trust.CopyVerified(file, r, c.Size, c.SHA256); err == nil {
		err = file.Sync()
	}
	if err := errors.Join(err, file.Close()); err != nil {
		return err
	}
	return durable.Rename(file.Name(), s.path(c.SHA256))
}

// Size returns the size of a file in bytes, or 0 if it is not here.
func (s Store) Size(sha256 string) int64 {
	if !api.ValidSHA256(sha256) {
		return 0
	}
	info, err := os.Stat(s.path(sha256))
	if err != nil {
		return 0
	}
	return info.Size()
}

// Renew reports whether content is here and intact, and then keeps it for another Life.
func (s Store) Renew(c api.Content) bool {
	return s.Size(c.SHA256) == c.Size && s.Copy(io.Discard, c.SHA256) == nil && os.Chtimes(s.path(c.SHA256), time.Time{}, time.Now()) == nil
}

// Copy writes a file to w. If that turns out to have gone bad on the disk, Copy removes it and returns an error.
func (s Store) Copy(w io.Writer, sha256 string) error {
	size := s.Size(sha256)
	if size == 0 {
		return os.ErrNotExist
	}
	file, err := os.Open(s.path(sha256))
	if err != nil {
		return err
	}
	err = trust.CopyVerified(w, file, size, sha256)
	if _ = file.Close(); IsDamage(err) {
		return errors.Join(fmt.Errorf("imported file %s: %w", sha256, err), os.Remove(s.path(sha256)))
	}
	return err
}

// IsDamage reports whether an error says that bytes are not those of their SHA-256.
func IsDamage(err error) bool {
	return errors.Is(err, trust.ErrHash) || errors.Is(err, trust.ErrLength)
}

// Empty reports whether the store has no file.
func (s Store) Empty() bool {
	entries, _ := os.ReadDir(s.dir) // most machines have no such folder
	return len(entries) == 0
}

// Expire removes the files that are older than Life.
func (s Store) Expire(now time.Time) error {
	return s.remove(func(info fs.FileInfo) bool { return now.Sub(info.ModTime()) > Life })
}

// RemovePartial removes what a crash has left. No Add may run meanwhile.
func (s Store) RemovePartial() error {
	return s.remove(func(info fs.FileInfo) bool { return !api.ValidSHA256(info.Name()) })
}

func (s Store) remove(which func(fs.FileInfo) bool) (err error) {
	entries, _ := os.ReadDir(s.dir)
	for _, e := range entries {
		if info, gone := e.Info(); gone == nil && which(info) {
			err = errors.Join(err, os.Remove(s.path(e.Name())))
		}
	}
	return err
}
