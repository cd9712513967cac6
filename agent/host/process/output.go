package process

import (
	"fmt"
	"io"
	"os"
	"sync"
)

// output is the pipe that a program writes to. A service that the program leaves in the
// background may hold its end for years, and must neither block there nor be ended by it.
type output struct {
	r, w *os.File
	done chan error // gets the reader's error, once

	mu sync.Mutex
	to io.Writer // nil drops the output
}

// capture copies to out what is written to the pipe, until it is closed.
func capture(out io.Writer) (*output, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("make a pipe for output: %w", err)
	}
	o := &output{r: r, w: w, done: make(chan error, 1), to: out}
	go func() {
		_, err := io.Copy(o, r)
		o.done <- err
	}()
	return o, nil
}

// Write implements io.Writer.
func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.to == nil {
		return len(p), nil
	}
	return o.to.Write(p)
}
