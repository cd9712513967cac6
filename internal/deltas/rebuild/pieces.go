package rebuild

import (
	"errors"
	"io"
	"os"
)

// pieces is the directory with the files of jobs.
type pieces struct{ dir string }

// mostPieces returns the bytes of all pieces for a result of this length: its blocks, and the files within them.
func mostPieces(length int64) int64 { return 2*length + slack }

// openPieces creates the directory.
func openPieces(dir string) (*pieces, error) {
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, os.ErrExist) {
		return nil, err
	}
	return &pieces{dir: dir}, nil
}

func (p *pieces) createTemp() (*os.File, error) { return os.CreateTemp(p.dir, "") }

// piece is the output of a job.
type piece struct{ path string }

// make returns the piece that fill writes.
func (p *pieces) make(fill func(*os.File) error) (piece, error) {
	file, err := p.createTemp()
	if err != nil {
		return piece{}, err
	}
	return piece{file.Name()}, errors.Join(fill(file), file.Close())
}

// use calls read with the content of a piece, once.
func (p piece) use(read func(*io.SectionReader) error) error {
	defer discard(p.path)
	return withFile(p.path, read)
}
