package rebuild

import (
	"bytes"
	"io"
)

// An ordered writer waits for its oldest job once it holds more than mostSteps steps, or mostHeld bytes.
const (
	mostSteps = 64
	mostHeld  = 2 << 20
)

// ordered is a writer whose output also has the results of jobs, each where it was started. It holds what follows a job
// until that job has finished.
type ordered struct {
	dst   io.Writer
	steps []step
	held  int // bytes in steps
}

// step is some bytes, or else a function that writes once done is closed.
type step struct {
	bytes []byte
	done  <-chan struct{}
	write func(io.Writer) error
}

// Write implements io.Writer.
func (o *ordered) Write(p []byte) (int, error) {
	if len(o.steps) == 0 {
		return o.dst.Write(p)
	}
	o.held += len(p)
	if last := &o.steps[len(o.steps)-1]; last.write == nil {
		last.bytes = append(last.bytes, p...)
	} else {
		o.steps = append(o.steps, step{bytes: bytes.Clone(p)})
	}
	return len(p), o.advance(mostSteps)
}

// later calls write after all earlier output, and once done is closed. done may be nil.
func (o *ordered) later(done <-chan struct{}, write func(io.Writer) error) error {
	o.steps = append(o.steps, step{done: done, write: write})
	return o.advance(mostSteps)
}

// flush waits until all output is written.
func (o *ordered) flush() error { return o.advance(0) }

// advance writes the steps that are ready, and waits for others until at most this many are left.
func (o *ordered) advance(most int) error {
	for len(o.steps) > 0 {
		s := o.steps[0]
		if !s.isReady() && len(o.steps) <= most && o.held <= mostHeld {
			return nil
		}
		o.steps[0] = step{} // so that its bytes are freed
		o.steps = o.steps[1:]
		o.held -= len(s.bytes)
		if err := s.writeTo(o.dst); err != nil {
			return err
		}
	}
	return nil
}

func (s step) isReady() bool {
	select {
	case <-s.done:
		return true
	default:
		return s.done == nil
	}
}

func (s step) writeTo(dst io.Writer) error {
	if s.write == nil {
		_, err := dst.Write(s.bytes)
		return err
	}
	if s.done != nil {
		<-s.done
	}
	return s.write(dst)
}
