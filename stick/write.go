package stick

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/trust"
)

const (
	// PartSize is the largest part of a file, in bytes. Some programs take the sizes of FAT32 for signed.
	PartSize = 2<<30 - 1<<20
	// partial begins the name of a part that is being written. The next attempt replaces it.
	partial = ".partial."
)

// Folder is a folder with updates.
type Folder struct {
	Dir      string
	PartSize int64 // 0 for the constant
}

// file returns the names under which Write stores content.
func (f Folder) file(c api.Content) File {
	out, parts := File{SHA256: c.SHA256, Size: c.Size, dir: f.Dir}, (c.Size-1)/f.partSize()+1
	for i := range parts {
		out.names = append(out.names, fmt.Sprintf("%s.%dof%d", c.SHA256, i+1, parts))
	}
	if parts == 1 {
		out.names[0] = c.SHA256
	}
	return out
}

func (f Folder) partSize() int64 { return cmp.Or(f.PartSize, PartSize) }

// Has reports whether the folder has content. It passes what it reads to progress.
func (f Folder) Has(c api.Content, progress io.Writer) bool {
	r := f.file(c).Open()
	defer r.Close()
	return trust.CopyVerified(progress, r, c.Size, c.SHA256) == nil
}

// Write adds content, if r has its bytes. It returns when they are on the medium.
func (f Folder) Write(c api.Content, r io.Reader) (err error) {
	verified, w := io.Pipe()
	go func() { w.CloseWithError(trust.CopyVerified(w, r, c.Size, c.SHA256)) }()
	defer verified.Close() //nolint:errcheck // it always returns nil
	names := f.file(c).names
	for i, name := range names {
		path := filepath.Join(f.Dir, partial+name)
		defer os.Remove(path) //nolint:errcheck // after the rename it is gone
		part := io.Reader(verified)
		if i < len(names)-1 { // the last one ends with the verdict
			part = io.LimitReader(verified, f.partSize())
		}
		if err := writeSynced(path, part); err != nil {
			return err
		}
	}
	for _, name := range names {
		if err := os.Rename(filepath.Join(f.Dir, partial+name), filepath.Join(f.Dir, name)); err != nil {
			return err
		}
	}
	_ = durable.SyncDir(f.Dir) // not every file system of a stick can
	return nil
}

// writeSynced sets no permissions, which FAT32 refuses.
func writeSynced(path string, r io.Reader) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	if _, err = io.Copy(file, r); err == nil {
		err = file.Sync()
	}
	return errors.Join(err, file.Close())
}
