package local

import (
	"os"
	"path/filepath"
	"time"
)

// Placeholder is a file without data that grows while content arrives. apt shows the progress of
// a download by the size of its file.
type Placeholder struct{ file *os.File }

// NewPlaceholder replaces the file at path by a placeholder, which Agent.Get replaces in turn.
func NewPlaceholder(path string) (p Placeholder, err error) {
	err = asOwner(filepath.Dir(path), func() (err error) {
		_ = os.Remove(path) // usually the file does not exist
		p.file, err = os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
		return err
	})
	return p, err
}

// Grow sets the size. The file gets a modification time that no origin has, so that if this process is
// killed, apt's own transport starts over instead of resuming the file.
func (p Placeholder) Grow(size int64) {
	path, never := p.file.Name(), time.Unix(1, 0)
	if p.file.Truncate(size) == nil {
		_ = asOwner(filepath.Dir(path), func() error { return os.Chtimes(path, never, never) })
	}
}

// Close empties the placeholder. A file that has replaced it stays as it is.
func (p Placeholder) Close() {
	_ = p.file.Truncate(0)
	_ = p.file.Close()
}
