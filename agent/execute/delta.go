package execute

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"redflag/agent/fetch"
	"redflag/agent/versions"
	"redflag/api"
	"redflag/internal/deltas/rebuild"
	"redflag/internal/telemetry"
	"redflag/trust"
)

// findDelta returns the signed delta from the installed version to target, if there is
// one that is shorter than the whole payload.
func (e *Executor) findDelta(ctx context.Context, t *task, target trust.Target, cur *versions.Record) (trust.Target, bool) {
	if cur == nil {
		return trust.Target{}, false
	}
	name := api.DeltaPath(target.Custom.Name, target.Custom.Version, cur.SHA256)
	d, err := e.targets.Target(ctx, name)
	if errors.Is(err, trust.ErrUnavailable) && !e.payloads.InSite(ctx, target.Custom.InfoHash) { // the whole payload needs the link too
		d, err = e.awaitTarget(ctx, t, name)
	}
	if errors.Is(err, trust.ErrUnknownTarget) || ctx.Err() != nil {
		return d, false
	}
	if err != nil {
		t.log.Warn("delta lookup failed", telemetry.KeyError, err)
		return d, false
	}
	if !d.DeltaOf(&target, cur.SHA256) || d.Custom.Coding.From.Length != cur.Length || d.Length >= target.Length {
		t.log.Warn("delta not used: it does not match the installed version", "path", name)
		return d, false
	}
	return e.inBestFormat(ctx, d), true
}

// inBestFormat returns a delta in the format that this machine downloads. It keeps to one that the machine or its site
// has already paid for, even in part.
func (e *Executor) inBestFormat(ctx context.Context, quick trust.Target) trust.Target {
	compact, ok := quick.Compact()
	switch {
	case !ok, e.payloads.Stored(quick.Custom.InfoHash) > 0:
		return quick
	case e.payloads.Stored(compact.Custom.InfoHash) > 0:
		return compact
	case e.payloads.InSite(ctx, quick.Custom.InfoHash):
		return quick
	case e.mirror.PrefersCompact(quick.Custom.Coding.Length, quick.Length-compact.Length), e.payloads.InSite(ctx, compact.Custom.InfoHash):
		return compact
	}
	return quick
}

// awaitTarget repeats the look-up of a target until a node or a neighbour answers.
func (e *Executor) awaitTarget(ctx context.Context, t *task, path string) (target trust.Target, err error) {
	unanswered := e.withLink(ctx, t, func() error {
		return e.retry(ctx, t, func() error {
			target, err = e.targets.Target(ctx, path)
			if errors.Is(err, trust.ErrUnavailable) {
				return err
			}
			return nil
		})
	})
	return target, cmp.Or(unanswered, err)
}

// downloadDelta downloads a delta and applies it to the installed version. After any
// error the whole payload can still be downloaded.
func (e *Executor) downloadDelta(ctx context.Context, t *task, d trust.Target, cur *versions.Record) error {
	how := d.Custom.Coding
	if rebuild.NeedsProgram(d.Custom.FileName) {
		if err := e.mirror.Pays(how.Length, how.Length-d.Length, true); err != nil {
			return err
		}
	}
	if err := e.keep(t, cur.SHA256, how.SHA256); err != nil {
		return err
	}
	e.rebuilt.coming.Store(how.SHA256, true)
	defer e.rebuilt.coming.Delete(how.SHA256)
	// Verify the installed payload before downloading anything: it may have been changed.
	base, done, err := e.openBase(cur)
	if err != nil {
		return fmt.Errorf("%w: read version %s: %w", fetch.ErrBaseChanged, cur.Version, err)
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
	needs, err := e.makeScratchRoom(t, d, patch)
	if err != nil {
		return err
	}
	apply := func() error { return e.contents.applyDelta(ctx, base, patch, how) }
	err = e.withMemory(ctx, t, api.Content{SHA256: how.SHA256, Size: how.Length}, func() error {
		if _, err := patch.Seek(0, io.SeekStart); err != nil {
			return err
		}
		if needs.Scratch == 0 { // a plain patch is quick, and must not wait for a kernel
			return apply()
		}
		return e.mirror.Alone(ctx, needs, apply)
	})
	if err != nil {
		return fmt.Errorf("apply delta from %s: %w", cur.Version, err)
	}
	t.log.Info("payload rebuilt from delta", "from_version", cur.Version, "delta_length", d.Length, "length", how.Length)
	return nil
}

// withMemory applies the delta to a payload. The site has paid for it, so it waits for memory unless the task hurries.
func (e *Executor) withMemory(ctx context.Context, t *task, payload api.Content, apply func() error) error {
	if t.hurries() {
		return apply()
	}
	defer t.starved.Store(false)
	return e.mirror.AwaitMemory(ctx, payload, func() error {
		t.starved.Store(false)
		err := apply()
		t.starved.Store(errors.Is(err, rebuild.ErrMemory))
		return err
	})
}

// makeScratchRoom makes room for what a delta needs while it is applied.
func (e *Executor) makeScratchRoom(t *task, d trust.Target, patch io.Reader) (rebuild.Needs, error) {
	needs, err := rebuild.ReadNeeds(patch, d.Custom.Coding.Length)
	if err == nil && needs.Scratch > 0 {
		err = e.makeRoom(t, d, needs.Scratch)
	}
	return needs, err
}
