package rebuild

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
)

// tempPrefix begins the names of files that no later rebuild uses.
const tempPrefix = "temp-"

// pieces is the directory with the files of jobs. It keeps their output, so that a rebuild which was interrupted
// compresses nothing twice.
//
// A piece is named by the hash of its job's task and input, so it suits any delta that has this job. It ends with a hash
// of its name and content, and is therefore not synced: one that a power cut has damaged is made again.
type pieces struct {
	dir  string
	room atomic.Int64 // bytes for further pieces
}

// mostPieces returns the bytes of all pieces for a result of this length: its blocks, and the files within them.
func mostPieces(length int64) int64 { return 2*length + slack }

// openPieces creates the directory, or takes over an existing one. It keeps pieces up to a number of bytes.
func openPieces(dir string, most int64) (*pieces, error) {
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, os.ErrExist) {
		return nil, err
	}
	p := &pieces{dir: dir}
	p.room.Store(most - p.tidy())
	return p, nil
}

// Tidy removes from a directory of Resume what no later call uses, and the directory itself if it is empty then. No
// call of Resume may be using it.
func Tidy(dir string) {
	(&pieces{dir: dir}).tidy()
	_ = os.Remove(dir) // it fails if pieces are left
}

// tidy removes the temporary files, and returns the bytes of the others. No job may run.
func (p *pieces) tidy() (kept int64) {
	files, _ := os.ReadDir(p.dir) // an error shows when a file is created
	for _, file := range files {
		if strings.HasPrefix(file.Name(), tempPrefix) {
			discard(filepath.Join(p.dir, file.Name()))
		} else if info, err := file.Info(); err == nil {
			kept += info.Size()
		}
	}
	return kept
}

func (p *pieces) createTemp() (*os.File, error) { return os.CreateTemp(p.dir, tempPrefix) }

// piece is the output of a job.
type piece struct {
	path string
	kept bool
}

// find returns the piece with a name, if it is there and intact.
func (p *pieces) find(name string) (piece, bool) {
	found := piece{path: filepath.Join(p.dir, name), kept: true}
	err := withFile(found.path, func(file *io.SectionReader) error {
		content := contentOf(file)
		sum, err := sealOf(name, content)
		if err == nil && bytes.Equal(sum, headOf(io.NewSectionReader(file, content.Size(), sha256.Size), sha256.Size)) {
			return nil
		}
		p.room.Add(file.Size()) // make replaces it
		return errDiffers
	})
	return found, err == nil
}

// make returns the piece that fill writes, and keeps it under a name if there is room.
func (p *pieces) make(name string, fill func(*os.File) error) (piece, error) {
	file, err := p.createTemp()
	if err != nil {
		return piece{}, err
	}
	defer file.Close()
	if err := fill(file); err != nil {
		return piece{}, err
	}
	length, err := file.Seek(0, io.SeekEnd)
	if err != nil {
		return piece{}, err
	}
	sum, err := sealOf(name, io.NewSectionReader(file, 0, length))
	if err != nil {
		return piece{}, err
	}
	_, err = file.Write(sum)
	if err := errors.Join(err, file.Close()); err != nil {
		return piece{}, err
	}
	if p.room.Add(-length-sha256.Size) < 0 {
		return piece{path: file.Name()}, nil
	}
	made := piece{path: filepath.Join(p.dir, name), kept: true}
	return made, os.Rename(file.Name(), made.path)
}

// sealOf returns the hash with which a piece ends.
func sealOf(name string, content io.Reader) ([]byte, error) {
	sum := sha256.New()
	_, err := io.Copy(sum, io.MultiReader(strings.NewReader(name), content))
	return sum.Sum(nil), err
}

func contentOf(file *io.SectionReader) *io.SectionReader {
	return io.NewSectionReader(file, 0, max(file.Size()-sha256.Size, 0))
}

// use calls read with the content of a piece, once.
func (p piece) use(read func(*io.SectionReader) error) error {
	if !p.kept {
		defer discard(p.path)
	}
	return withFile(p.path, func(file *io.SectionReader) error { return read(contentOf(file)) })
}
