package fetch

import (
	"context"
	"io"
	"sync/atomic"

	"redflag/agent/fetch/link"
	"redflag/api"
	"redflag/internal/net/meter"
)

// Relay passes a part of an image from its registry to the caller, within the site's data cap, and without storing it. open
// must return its bytes from the offset at. If the cap stops the download, reading fails with contentstore.ErrHeld. The caller
// closes the result.
func (f *Fetcher) Relay(ctx context.Context, c api.Content, at int64, open func(context.Context) io.ReadCloser) io.ReadCloser {
	r, w := io.Pipe()
	out := &countingWriter{w: w}
	cost := link.Download{
		Name:     c.SHA256 + " " + f.cfg.ID, // the site pays for each machine
		Priority: f.jobs.priority(meter.Images),
		Missing:  func() int64 { return max(0, c.Size-at-out.written.Load()) },
	}
	go func() {
		w.CloseWithError(f.withinDataCap(ctx, nil, meter.Images, cost, func(ctx context.Context) error {
			from := open(ctx)
			defer from.Close()
			_, err := io.Copy(out, from)
			return err
		}))
	}()
	return r
}

// countingWriter counts the bytes that it has written. Other goroutines may read the count.
type countingWriter struct {
	w       io.Writer
	written atomic.Int64
}

// Write implements io.Writer.
func (c *countingWriter) Write(b []byte) (int, error) {
	n, err := c.w.Write(b)
	c.written.Add(int64(n))
	return n, err
}
