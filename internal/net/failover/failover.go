// Package failover lets an operator's work go on at another node when it depends on what one node has
// received: an upload is known only to the node that took it, so api.Client cannot repeat it by itself.
//
// It owns the decision that a node is gone. It must never be given work that is harmful to repeat.
package failover

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
)

// stallTime is how long a transfer may stand still before the node is asked whether it is alive. Tests shorten it.
var stallTime = 15 * time.Second

// Do calls work, which transfers files and then uses them. If work fails because its node is gone, or its outcome
// is unknown, Do calls it again, at most once for each server of the client.
func Do(ctx context.Context, client *api.Client, work func() error) error {
	for left := len(client.Servers) - 1; ; left-- {
		server := client.Server()
		err := work()
		if err == nil || left <= 0 || ctx.Err() != nil {
			return err
		}
		code := api.CodeOf(err)
		if code == api.CodeUnavailable || code == api.CodeIndeterminate {
			FindLiving(ctx, client)
		}
		moved := client.Server() != server
		if !moved && code != api.CodeIndeterminate {
			return err
		}
		if moved && client.OnWarning != nil {
			client.OnWarning(fmt.Sprintf("the node at %s has become unavailable, so this step is repeated at %s", server, client.Server()))
		}
	}
}

// FindLiving makes the client turn to another server if its present one does not answer.
func FindLiving(ctx context.Context, client *api.Client) {
	_ = client.Do(ctx, http.MethodGet, "/v1/operators/self", nil, nil) // a refusal is an answer too
}

// Upload is api.Client.Upload for the work of Do.
func Upload(ctx context.Context, client *api.Client, path string, r io.Reader, size int64, out any) error {
	return transfer(ctx, client, func(ctx context.Context, p *progress) error {
		if _, inMemory := r.(*bytes.Reader); inMemory { // the client signs such a body, and must read it twice for that
			return client.Upload(ctx, path, r, size, out)
		}
		return client.Upload(ctx, path, watched{r, p}, size, out)
	})
}

// Download is api.Client.Download for the work of Do.
func Download(ctx context.Context, client *api.Client, path string, take func(body io.Reader) error) error {
	return transfer(ctx, client, func(ctx context.Context, p *progress) error {
		return client.Download(ctx, path, func(body io.Reader, _ int64) error { return take(watched{body, p}) })
	})
}

// transfer calls run, and cancels it if its node vanishes without closing the connection. The operating system would
// wait many minutes for that node.
func transfer(ctx context.Context, client *api.Client, run func(context.Context, *progress) error) error {
	var p progress
	if len(client.Servers) < 2 {
		return run(ctx, &p)
	}
	running, cancel := context.WithCancel(ctx)
	defer cancel()
	server := client.Server()
	var watching sync.WaitGroup
	watching.Go(func() {
		defer cancel()
		for client.Server() == server && backoff.Sleep(running, stallTime) {
			if !p.moved.Swap(false) {
				FindLiving(running, client)
			}
		}
	})
	err := run(running, &p)
	cancel()
	watching.Wait()
	if err != nil && p.broken.Load() { // the error of a broken download has no code for Do
		FindLiving(ctx, client)
	}
	return err
}

// progress is what has happened to the bytes of a transfer.
type progress struct{ moved, broken atomic.Bool }

// watched records its reads in a progress.
type watched struct {
	r io.Reader
	p *progress
}

// Read implements io.Reader.
func (w watched) Read(b []byte) (int, error) {
	n, err := w.r.Read(b)
	w.p.moved.Store(true)
	if err != nil && !errors.Is(err, io.EOF) {
		w.p.broken.Store(true)
	}
	return n, err
}
