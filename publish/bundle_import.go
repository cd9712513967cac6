package publish

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"redflag/api"
	"redflag/internal/net/failover"
	"redflag/trust"
)

// Import publishes every payload of a bundle to the publisher's cluster, signed with the
// publisher's keys and with the constraints of the source cluster. pin is the hash of the
// source cluster's first root. Import verifies the bytes of a payload before it signs
// them, and skips payloads that are already published, so that it can be repeated. It
// also skips payloads that this version cannot sign, and names them in its error. The
// files that ExportContents has added go to the mirror of the publisher's node. If the node is
// lost meanwhile and r can seek, Import goes on at another server of the client.
func (p *Publisher) Import(ctx context.Context, r io.Reader, pin string) ([]api.Artifact, error) {
	if err := Sync(ctx, p.Client, p.Keys); err != nil {
		return nil, err
	}
	if err := p.syncRole(ctx); err != nil {
		return nil, err
	}
	uploaded := map[string]bool{}
	rewind, ok := rewinder(r)
	if !ok {
		return p.importAll(ctx, r, pin, uploaded)
	}
	var imported []api.Artifact
	err := failover.Do(ctx, p.Client, func() error {
		err := rewind()
		if err == nil {
			imported, err = p.importAll(ctx, r, pin, uploaded)
		}
		return err
	})
	return imported, err
}

// rewinder returns a function that takes r back to its present position. A pipe has none.
func rewinder(r io.Reader) (rewind func() error, ok bool) {
	file, ok := r.(io.Seeker)
	if !ok {
		return nil, false
	}
	start, err := file.Seek(0, io.SeekCurrent)
	return func() error {
		_, err := file.Seek(start, io.SeekStart)
		return err
	}, err == nil
}

// importAll imports a bundle at one node. uploaded collects the paths of the payloads that it sends. A later call sends
// those again even if they are published, because the lost node may have had the only copy.
func (p *Publisher) importAll(ctx context.Context, r io.Reader, pin string, uploaded map[string]bool) ([]api.Artifact, error) {
	r = bufio.NewReaderSize(r, 1<<20)
	b, err := openBundle(r, pin, time.Now())
	if err != nil {
		return nil, err
	}
	var imported []api.Artifact
	var unknown []error
	wanted := named{}
	for {
		t, body, err := b.payload()
		if errors.Is(err, io.EOF) {
			return imported, errors.Join(append(unknown, p.importContents(ctx, r, wanted, len(unknown) > 0))...)
		}
		if err != nil {
			return imported, err
		}
		if err := t.Validate(); err != nil {
			unknown = append(unknown, fmt.Errorf("all other payloads are imported, but not %w", err))
			continue
		}
		var a api.Artifact
		if body, err = wanted.addPayload(t, body); err == nil {
			a, err = p.importOne(ctx, t, body, uploaded)
		}
		if err != nil {
			return imported, fmt.Errorf("import %s: %w", t.Path, err)
		}
		imported = append(imported, a)
	}
}

func (p *Publisher) importOne(ctx context.Context, t trust.Target, body io.Reader, uploaded map[string]bool) (api.Artifact, error) {
	have, err := api.List[api.Artifact](ctx, p.Client, "/v1/artifacts", nil, 0)
	if err != nil {
		return api.Artifact{}, err
	}
	for _, a := range have {
		if a.Name == t.Custom.Name && a.Version == t.Custom.Version && a.SHA256 == t.SHA256 && !uploaded[t.Path] {
			return a, nil
		}
	}
	uploaded[t.Path] = true
	err = uploadVerified(ctx, body, t.Length, t.SHA256, func(r io.Reader) error {
		return p.send(ctx, p.watch(StepPayload, r, t.Length), t)
	})
	if err != nil {
		return api.Artifact{}, err
	}
	return p.sign(ctx, []trust.Target{t})
}

// uploadVerified passes a file of a bundle to upload, and checks it on the way. The node checks the hash too, and may
// answer first. But it blames the upload, so an error of the bundle itself is preferred.
func uploadVerified(ctx context.Context, file io.Reader, size int64, sum string, upload func(io.Reader) error) error {
	pr, pw := io.Pipe()
	verified := make(chan error, 1)
	go func() {
		err := copyFromBundle(pw, file, size, sum)
		pw.CloseWithError(err)
		verified <- err
	}()
	uploadErr := upload(pr)
	_ = pr.Close() // it always returns nil
	select {
	case <-ctx.Done():
		return cmp.Or(uploadErr, ctx.Err())
	case err := <-verified:
		if err == nil || errors.Is(err, io.ErrClosedPipe) {
			return uploadErr
		}
		return err
	}
}
