package execute

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/versions"
	"redflag/api"
	"redflag/internal/telemetry"
	"redflag/trust"
)

// findDelta returns the signed delta from the installed version to target, if there is
// one that is shorter than the whole payload.
func (e *Executor) findDelta(ctx context.Context, log hclog.Logger, target trust.Target, cur *versions.Record) (trust.Target, bool) {
	if cur == nil {
		return trust.Target{}, false
	}
	path := api.DeltaPath(target.Custom.Name, target.Custom.Version, cur.SHA256)
	d, err := e.targets.Target(ctx, path)
	if errors.Is(err, trust.ErrUnknownTarget) {
		return d, false
	}
	if err != nil {
		log.Warn("delta lookup failed", telemetry.KeyError, err)
		return d, false
	}
	if !d.DeltaOf(&target, cur.SHA256) || d.Custom.Coding.From.Length != cur.Length || d.Length >= target.Length {
		log.Warn("delta not used: it does not match the installed version", "path", path)
		return d, false
	}
	return d, true
}

// downloadDelta downloads a delta and applies it to the installed version. After any
// error the whole payload can still be downloaded.
func (e *Executor) downloadDelta(ctx context.Context, t *task, d trust.Target, cur *versions.Record) error {
	if err := e.keep(t, cur.SHA256, d.Custom.Coding.SHA256); err != nil {
		return err
	}
	// Verify the installed payload before downloading anything: it may have been changed.
	base, done, err := e.contents.openBase(cur)
	if err != nil {
		return fmt.Errorf("read version %s: %w", cur.Version, err)
	}
	defer done()
	if err := e.download(ctx, t, d); err != nil {
		return err
	}
	e.setPhase(t, api.PhaseVerifying)
	patch, err := e.payloads.Open(d.Custom.InfoHash)
	if err != nil {
		return err
	}
	defer patch.Close()
	if err := e.contents.applyDelta(ctx, base, &ctxReader{ctx, patch}, d.Custom.Coding); err != nil {
		return fmt.Errorf("apply delta from %s: %w", cur.Version, err)
	}
	t.log.Info("payload rebuilt from delta", "from_version", cur.Version, "delta_length", d.Length, "length", d.Custom.Coding.Length)
	return nil
}

// ctxReader is a reader that fails once ctx has ended.
type ctxReader struct {
	ctx context.Context
	r   io.Reader
}

// Read implements io.Reader.
func (u *ctxReader) Read(p []byte) (int, error) {
	if u.ctx.Err() != nil {
		return 0, context.Cause(u.ctx)
	}
	return u.r.Read(p)
}
