package registry

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"redflag/api"
)

const (
	// stall is how long a registry may send nothing.
	stall = 30 * time.Second
	// readTries is how many connections in a row may break before a Reader gets another byte.
	readTries = 3
)

// Reader reads an object from an offset on, and continues after broken connections.
type Reader struct {
	ctx      context.Context //nolint:containedctx // io.Reader has none
	client   *Client
	object   api.ImageObject
	at, size int64
	tries    int
	body     io.ReadCloser
	cancel   context.CancelFunc
	watch    *time.Timer // ends a connection that sends nothing
}

// Read returns a Reader for an object of the given size. The caller closes it. Its reader must
// verify the digest of the whole object.
func (c *Client) Read(ctx context.Context, o api.ImageObject, at, size int64) *Reader {
	return &Reader{ctx: ctx, client: c, object: o, at: at, size: size}
}

// Read implements io.Reader.
func (r *Reader) Read(p []byte) (int, error) {
	for r.at < r.size {
		err := r.connect()
		n := 0
		if err == nil {
			r.watch.Reset(stall)
			n, err = r.body.Read(p[:min(int64(len(p)), r.size-r.at)])
			r.at += int64(n)
		}
		if n > 0 {
			r.tries = 0
			return n, nil
		}
		if err == nil {
			continue
		}
		_ = r.Close()
		if r.tries++; r.tries >= readTries || r.ctx.Err() != nil || api.CodeOf(err) == api.CodeNotFound {
			return 0, err
		}
	}
	return 0, io.EOF
}

func (r *Reader) connect() error {
	if r.body != nil {
		return nil
	}
	ctx, cancel := context.WithCancel(r.ctx)
	resp, err := r.client.Get(ctx, r.object, r.at, -1)
	if err == nil && r.at > 0 && resp.StatusCode != http.StatusPartialContent {
		_, err = io.CopyN(io.Discard, resp.Body, r.at) // the registry can only send whole objects
		if err != nil {
			err = errors.Join(err, resp.Body.Close())
		}
	}
	if err != nil {
		cancel()
		return err
	}
	r.body, r.cancel, r.watch = resp.Body, cancel, time.AfterFunc(stall, cancel)
	return nil
}

// Close ends the connection.
func (r *Reader) Close() error {
	if r.body == nil {
		return nil
	}
	r.watch.Stop()
	err := r.body.Close()
	r.cancel()
	r.body = nil
	return err
}
