package telemetry

import (
	"io"
	"sync/atomic"
)

// Output is the destination of a process's log: a writer and, once it is attached,
// a spool.
type Output struct {
	out   io.Writer
	spool atomic.Pointer[Spool]
}

// NewOutput returns an Output that writes to out.
func NewOutput(out io.Writer) *Output { return &Output{out: out} }

// Attach copies all later lines to the spool; nil stops that.
func (o *Output) Attach(s *Spool) { o.spool.Store(s) }

// Write implements io.Writer.
func (o *Output) Write(p []byte) (int, error) {
	if s := o.spool.Load(); s != nil {
		_, _ = s.Write(p)
	}
	return o.out.Write(p)
}
