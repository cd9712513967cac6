// Package streams gives the files of a payload to an update module through named pipes, as
// Mender's protocol has it.
//
// It must never keep a whole file in memory.
package streams

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"redflag/internal/base/backoff"
)

const (
	pipeNext = "stream-next"
	// pipePoll is how often a pipe is tried until the module reads it.
	pipePoll = 5 * time.Millisecond
)

// File is a file of a payload.
type File struct {
	Name string // name of the file's pipe
	Path string
	Size int64 // bytes
}

// Streams gives a payload to a module through named pipes: each line of the pipe
// stream-next names the next one, and an empty read is the end.
type Streams struct {
	// Tree is the directory in which the module runs.
	Tree  string
	Files []File
	// Sizes adds the sizes of the files to stream-next.
	Sizes bool

	// Asked is true if the module has read stream-next. Err is the error of the transfer, if any. Both are valid
	// after the stop function from Serve has returned.
	Asked bool
	Err   error
}

// Make creates the named pipes: one for each file, and stream-next.
func (s *Streams) Make() error {
	if err := os.Mkdir(filepath.Join(s.Tree, "streams"), 0o700); err != nil {
		return err
	}
	for _, f := range s.Files {
		if err := mkfifo(filepath.Join(s.Tree, "streams", f.Name)); err != nil {
			return err
		}
	}
	return mkfifo(filepath.Join(s.Tree, pipeNext))
}

// Remove removes the pipes.
func (s *Streams) Remove() error {
	return errors.Join(os.Remove(filepath.Join(s.Tree, pipeNext)), os.RemoveAll(filepath.Join(s.Tree, "streams")))
}

// Serve writes to the pipes in the background. The returned function stops that, and
// waits for it.
func (s *Streams) Serve(ctx context.Context) (ended func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.Err = s.sendFiles(ctx)
	}()
	return func() {
		cancel()
		<-done
	}
}

func (s *Streams) sendFiles(ctx context.Context) error {
	for _, f := range s.Files {
		line := "streams/" + f.Name
		if s.Sizes {
			line = fmt.Sprintf("%s %d", line, f.Size)
		}
		if err := s.write(ctx, pipeNext, func(w io.Writer) error {
			s.Asked = true
			_, err := io.WriteString(w, line+"\n")
			return err
		}); err != nil {
			return fmt.Errorf("the module did not ask for %s: %w", f.Name, err)
		}
		err := s.write(ctx, filepath.Join("streams", f.Name), func(w io.Writer) error { return CopyFile(w, f.Path) })
		if err != nil {
			return fmt.Errorf("the module did not read all of %s: %w", f.Name, err)
		}
	}
	// A module that knows the number of files may omit the last read.
	_ = s.write(ctx, pipeNext, func(io.Writer) error { return nil })
	return nil
}

// write waits until the module opens the pipe, and fills it.
func (s *Streams) write(ctx context.Context, pipe string, fill func(io.Writer) error) error {
	for range backoff.NowAndEvery(ctx, pipePoll) {
		w, err := openFIFO(filepath.Join(s.Tree, pipe))
		if err == nil {
			stop := context.AfterFunc(ctx, func() { _ = w.SetWriteDeadline(time.Now()) })
			err = fill(w)
			stop()
			return errors.Join(err, w.Close())
		}
		if !errors.Is(err, errNoReader) {
			return err
		}
	}
	return context.Cause(ctx)
}

// CopyFile writes the content of a file to w.
func CopyFile(w io.Writer, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.Copy(w, f)
	return err
}
