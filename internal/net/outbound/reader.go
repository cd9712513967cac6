package outbound

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"redflag/api"
)

const (
	// stallTime is how long a server may send nothing.
	stallTime = 30 * time.Second
	// readTries is how many connections in a row may fail before a Reader gets another byte.
	readTries = 3
)

// ErrShort means that a server has sent all of its file, and that is less than the size.
var ErrShort = errors.New("the server's file is shorter")

// Reader reads a file from a web server, and continues after broken connections. The parts may belong to different
// files, so the caller must verify the whole. The caller closes it.
type Reader struct {
	// Size is that of the whole file. If it is negative, the first connection has to bring everything.
	Size int64
	// Received is called for all bytes that arrive, also those that a server repeats because it ignores ranges. It is optional.
	Received func(n int64)

	ctx    context.Context //nolint:containedctx // io.Reader has none
	open   func(ctx context.Context, at int64) (*http.Response, error)
	at     int64
	tries  int
	resp   *http.Response
	skip   int64 // the bytes of resp that come before at
	cancel context.CancelCauseFunc
}

// NewReader returns a Reader for a file from an offset on. open requests the file from an offset on, and returns an
// error unless the answer has the status 200 or 206. An *api.Error is final, except with api.CodeUnavailable.
func NewReader(ctx context.Context, at, size int64, open func(ctx context.Context, at int64) (*http.Response, error)) *Reader {
	return &Reader{ctx: ctx, at: at, Size: size, open: open}
}

// SetRange makes a request ask for a file from an offset on.
func SetRange(req *http.Request, at int64) {
	if at > 0 {
		req.Header.Set("Range", fmt.Sprintf("bytes=%d-", at))
	}
}

// Connect makes one attempt to connect, unless the Reader is connected. Only the Reader may use the body of the result.
func (r *Reader) Connect() (*http.Response, error) {
	if r.resp != nil {
		return r.resp, nil
	}
	ctx, cancel := context.WithCancelCause(r.ctx)
	resp, err := r.open(ctx, r.at)
	if err != nil {
		cancel(nil)
		return nil, err
	}
	if r.resp, r.cancel, r.skip = resp, cancel, 0; resp.StatusCode != http.StatusPartialContent {
		r.skip = r.at
	}
	return resp, nil
}

// Read implements io.Reader.
func (r *Reader) Read(p []byte) (int, error) {
	for r.at != r.Size {
		n, err := r.read(p)
		if n > 0 || len(p) == 0 {
			r.at, r.tries = r.at+int64(n), 0
			return n, nil
		}
		if err == nil {
			continue
		}
		_ = r.Close()
		refusal, refused := errors.AsType[*api.Error](err)
		final := refused && refusal.Code != api.CodeUnavailable || errors.Is(err, ErrShort) || r.Size < 0
		if r.tries++; final || r.tries >= readTries || r.ctx.Err() != nil {
			return 0, err
		}
	}
	return 0, io.EOF
}

// read reads once from the present connection, or from a new one.
func (r *Reader) read(p []byte) (int, error) {
	resp, err := r.Connect() //nolint:bodyclose // Close closes it
	if err != nil {
		return 0, err
	}
	if r.skip > 0 {
		p = p[:min(int64(len(p)), r.skip)]
	} else if r.Size >= 0 {
		p = p[:min(int64(len(p)), r.Size-r.at)]
	}
	cancel := r.cancel
	watch := time.AfterFunc(stallTime, func() { cancel(fmt.Errorf("nothing has arrived for %s", stallTime)) })
	n, err := resp.Body.Read(p)
	watch.Stop()
	if n > 0 && r.Received != nil {
		r.Received(int64(n))
	}
	if r.skip > 0 {
		r.skip, n = r.skip-int64(n), 0
	}
	switch ended := errors.Is(err, io.EOF); {
	case err == nil, ended && r.Size < 0:
		return n, err
	case ended && resp.StatusCode == http.StatusOK && resp.ContentLength >= 0:
		return n, ErrShort
	}
	return n, api.Errorf(api.CodeUnavailable, "the connection broke after %d bytes: %v", r.at, err)
}

// Close ends the connection.
func (r *Reader) Close() error {
	if r.resp == nil {
		return nil
	}
	err := r.resp.Body.Close()
	r.cancel(nil)
	r.resp = nil
	return err
}
