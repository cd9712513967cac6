package durable

import (
	"errors"
	"io"
	"io/fs"
	"os"
)

// ErrChanged means that a file was written to while it was being read.
var ErrChanged = errors.New("the file has changed meanwhile")

// Watch returns a reader of f that fails with ErrChanged, and returns no further bytes, once the file is written to. So what
// the caller verifies after this call is what the reader returns. Closing the reader closes f.
func Watch(f *os.File) io.ReadCloser {
	before, err := f.Stat()
	return &watched{file: f, before: before, err: err}
}

type watched struct {
	file   *os.File
	before fs.FileInfo
	err    error // why before is not known
}

// Read implements io.Reader.
func (w *watched) Read(b []byte) (int, error) {
	if w.err != nil {
		return 0, w.err
	}
	n, errRead := w.file.Read(b)
	now, err := w.file.Stat()
	if err != nil {
		return 0, err
	}
	if now.Size() != w.before.Size() || !now.ModTime().Equal(w.before.ModTime()) {
		return 0, ErrChanged
	}
	return n, errRead
}

// Close implements io.Closer.
func (w *watched) Close() error { return w.file.Close() }
