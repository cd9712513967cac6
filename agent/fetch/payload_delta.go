package fetch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"redflag/agent/host/versions"
	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/rebuild"
	"redflag/trust"
)

// findDelta returns the signed delta from the installed version to target, if there is
// one that is shorter than the whole payload.
func (p *payload) findDelta(ctx context.Context, target trust.Target, cur *versions.Record) (trust.Target, bool) {
	if cur == nil {
		return trust.Target{}, false
	}
	name := api.DeltaPath(target.Custom.Name, target.Custom.Version, cur.SHA256)
	d, err := p.cfg.Targets.Target(ctx, name)
	if errors.Is(err, trust.ErrUnavailable) && !p.cfg.Payloads.InSite(ctx, target.Custom.InfoHash) { // the whole payload needs the link too
		d, err = p.awaitTarget(ctx, name)
	}
	if errors.Is(err, trust.ErrUnknownTarget) || ctx.Err() != nil {
		return d, false
	}
	if err != nil {
		p.job.log.Warn("delta lookup failed", telemetry.KeyError, err)
		return d, false
	}
	if !d.DeltaOf(&target, cur.SHA256) || d.Custom.Coding.From.Length != cur.Length || d.Length >= target.Length {
		p.job.log.Warn("delta not used: it does not match the installed version", "path", name)
		return d, false
	}
	return p.inBestFormat(ctx, d), true
}

// inBestFormat chooses between the two formats of a delta: the one that is quick to apply, and the compact one. It prefers a
// format of which this machine already has a part, or which a neighbour has completely.
func (p *payload) inBestFormat(ctx context.Context, quick trust.Target) trust.Target {
	compact, ok := quick.Compact()
	switch {
	case !ok, p.cfg.Payloads.Stored(quick.Custom.InfoHash) > 0:
		return quick
	case p.cfg.Payloads.Stored(compact.Custom.InfoHash) > 0:
		return compact
	case p.cfg.Payloads.InSite(ctx, quick.Custom.InfoHash):
		return quick
	case p.rebuilds.prefersCompact(quick.Custom.Coding.Length, quick.Length-compact.Length), p.cfg.Payloads.InSite(ctx, compact.Custom.InfoHash):
		return compact
	}
	return quick
}

// downloadDelta downloads a delta and applies it to the installed version. After any
// error the whole payload can still be downloaded.
func (p *payload) downloadDelta(ctx context.Context, d trust.Target, cur *versions.Record) error {
	how := d.Custom.Coding
	if rebuild.NeedsProgram(d.Custom.FileName) {
		if err := p.rebuilds.checkWorthRebuilding(how.Length, how.Length-d.Length, true); err != nil {
			return err
		}
		if err := checkMemory(rebuild.ProgramMemory, p.rebuilds.memoryWhenIdle()); err != nil { // only the delta has the exact amount
			return err
		}
	}
	if err := p.protectFromCleanup(cur.SHA256, how.SHA256); err != nil {
		return err
	}
	defer p.payloads.markRebuilding(how.SHA256)()
	// Verify the installed payload before downloading anything: it may have been changed.
	base, done, err := p.openBase(cur)
	if err != nil {
		return fmt.Errorf("%w: read version %s: %w", ErrBaseChanged, cur.Version, err)
	}
	defer done()
	if err := p.downloadWithinDataCap(ctx, d); err != nil {
		return err
	}
	defer p.job.markLinkUnused()()
	p.job.setPhase(api.PhaseVerifying)
	patch, err := p.cfg.Payloads.Open(d.Custom.InfoHash)
	if err != nil {
		return err
	}
	defer patch.Close()
	needs, err := p.makeScratchRoom(d, patch)
	if err != nil {
		return err
	}
	result := api.Content{SHA256: how.SHA256, Size: how.Length}
	err = p.applyOrWait(ctx, result, func() error {
		if _, err := patch.Seek(0, io.SeekStart); err != nil {
			return err
		}
		return p.rebuildPayload(ctx, base, patch, how, needs)
	})
	if ctx.Err() == nil && err != nil {
		p.rebuilds.abandon(result)
	}
	if err != nil {
		return fmt.Errorf("apply delta from %s: %w", cur.Version, err)
	}
	p.job.log.Info("payload rebuilt from delta", "from_version", cur.Version, "delta_length", d.Length, "length", how.Length)
	return nil
}

// rebuildPayload applies a delta to base, and stores the result. It continues an interrupted rebuild.
func (f *Fetcher) rebuildPayload(ctx context.Context, base io.ReaderAt, patch io.Reader, how *api.Coding, needs rebuild.Needs) error {
	if needs.Scratch == 0 { // a plain patch is quick, and must not wait behind the slow rebuild of a kernel
		return f.payloads.applyDelta(ctx, base, patch, how, "")
	}
	return f.rebuilds.exclusively(ctx, needs, func() error {
		result := api.Content{SHA256: how.SHA256, Size: how.Length}
		return f.rebuilds.interrupted.resume(ctx, result, func(pieces string) error {
			return f.payloads.applyDelta(ctx, base, patch, how, pieces)
		})
	})
}

// makeScratchRoom reads from a delta which resources the rebuild needs, and frees disk space for the rebuild's temporary file.
func (p *payload) makeScratchRoom(d trust.Target, patch io.Reader) (rebuild.Needs, error) {
	needs, err := rebuild.ReadNeeds(patch, d.Custom.Coding.Length)
	if err == nil && needs.Scratch > 0 {
		err = p.makeRoom(d, needs.Disk())
	}
	return needs, err
}

// awaitTarget looks up a signed target, and retries until a node or a neighbour answers.
func (p *payload) awaitTarget(ctx context.Context, path string) (target trust.Target, err error) {
	unanswered := p.job.Retry(ctx, func() error {
		target, err = p.cfg.Targets.Target(ctx, path)
		if errors.Is(err, trust.ErrUnavailable) {
			return err
		}
		return nil
	})
	return target, cmp.Or(unanswered, err)
}

// applyOrWait calls apply, which rebuilds a payload from a delta. If the machine lacks the memory, the function waits and tries
// again, because the delta has already been downloaded. The wait ends if the settings turn deltas off. An urgent command never
// waits.
func (p *payload) applyOrWait(ctx context.Context, result api.Content, apply func() error) error {
	if p.urgent() {
		return apply()
	}
	if !p.rebuilds.begun.has(result) {
		p.rebuilds.begun.begin(result, deltaproto.Compact) // any format will do: the payload store knows the real one
	}
	err := p.rebuilds.applyWhenMemoryAllows(ctx, p.download, result, apply, func() error {
		if p.cfg.Limits.Settings().Get(api.SettingAgentDeltas) == api.DeltasNever {
			return errOff
		}
		return nil
	})
	if ctx.Err() == nil {
		p.rebuilds.begun.end(result)
	}
	return err
}

// siteGetsWhole reports whether the site has the whole payload or is downloading it, so that a delta would only add to the cost.
// It reports false for an urgent command, which must not wait for neighbours. It also reports false if a part of the delta is
// already here.
func (p *payload) siteGetsWhole(ctx context.Context, target, delta trust.Target) bool {
	if p.urgent() || target.Length <= api.SmallContent || p.cfg.Payloads.Stored(delta.Custom.InfoHash) > 0 {
		return false
	}
	length, sum := target.Content()
	return p.neighbours.oneGetsWhole(ctx, api.Content{SHA256: sum, Size: length}) || p.cfg.Payloads.InSite(ctx, target.Custom.InfoHash)
}
