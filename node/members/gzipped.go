package members

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"
)

// gzipLife is how long a node keeps a compressed binary in memory. Compressing takes seconds, and machines
// enrol in batches.
const gzipLife = 10 * time.Minute

// gzipped compresses binaries, one at a time. With one version of Go, the same file always gives the same bytes, so a
// machine can resume its download days later. The zero value is ready for use.
type gzipped struct {
	mu    sync.Mutex
	files map[fileVersion][]byte
}

type fileVersion struct {
	name           string
	size, modified int64
}

// of returns the content of f in the gzip format. The caller must not change it.
func (g *gzipped) of(f *os.File) ([]byte, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	key := fileVersion{f.Name(), info.Size(), info.ModTime().UnixNano()}
	g.mu.Lock()
	defer g.mu.Unlock()
	if b, ok := g.files[key]; ok {
		return b, nil
	}
	out := bytes.NewBuffer(make([]byte, 0, info.Size()*2/5)) // enough for a Go program
	w := gzip.NewWriter(out)
	_, err = io.Copy(w, f)
	if err = errors.Join(err, w.Close()); err != nil {
		return nil, fmt.Errorf("compress %s: %w", f.Name(), err)
	}
	if g.files == nil {
		g.files = map[fileVersion][]byte{}
	}
	g.files[key] = out.Bytes()
	time.AfterFunc(gzipLife, func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.files, key)
	})
	return out.Bytes(), nil
}
