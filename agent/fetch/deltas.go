package fetch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/pkgbase"
	"redflag/internal/deltas/rebuild"
	"redflag/internal/net/meter"
	"redflag/p2p/contentstore"
)

// base is what this machine has of an earlier version of a file.
type base struct {
	// file is the earlier version in the cache. If installed is set, file names the package that was installed, and may be zero.
	file      api.Content
	installed *pkgbase.Installed
	// onStick says that file is among the site's imported files. archive describes the package in it, and is nil for a layer.
	onStick bool
	archive *pkgbase.Package
	// images has the layers of the images that the machine knows in the repository of a layer.
	images [][]api.Content
}

// deltas gets files for the cache as deltas: it asks a node for a delta, downloads it and applies it. It has no state of its own,
// and is safe for concurrent use. Payloads do not use it, because their deltas are signed and come from the swarm.
type deltas struct {
	cache      *cache
	rebuilds   *rebuilds
	reach      *reachability
	neighbours *neighbours
	sticks     *sticks
	usage      *usage
	// startOrJoin downloads a delta into the cache like any other file. See Fetcher.startOrJoin.
	startOrJoin func(context.Context, *download, File) (api.ContentState, error)
	log         hclog.Logger
}

// checkMayRebuild returns an error unless this machine should ask for a delta from the base b to the file c: the delta must pay
// off, and the base must be here.
func (dl *deltas) checkMayRebuild(c api.Content, b *base) error {
	pays := dl.rebuilds.checkDeltaPaysOff
	if dl.rebuilds.begun.has(c) {
		pays = dl.rebuilds.checkWorthRebuilding
	}
	switch err := pays(c.Size, deltaproto.ExpectedSaving(c.Size), b.installed != nil || b.archive != nil); {
	case err != nil:
		return err
	case b.installed != nil:
		return b.installed.CheckListed()
	case b.onStick:
	case b.file.SHA256 == "":
		return errNoLayer
	case !dl.cache.has(b.file):
		return errEvicted
	}
	return nil
}

// get requests a delta from the base b to the file c, and rebuilds c with that delta. Some deltas unpack a kernel image,
// which can fail on this machine. After such a failure, get tries a simpler delta. The caller has reserved room for c.
func (dl *deltas) get(ctx context.Context, d *download, c api.Content, b *base, p *contentstore.Progress) error {
	o, err := dl.request(ctx, d, c, b, dl.rebuilds.formFor(c))
	if err != nil {
		return err
	}
	err = dl.fetchAndApply(ctx, d, o, b, p)
	if ctx.Err() != nil || !o.mayBeDueToKernelImage(err) {
		return err
	}
	o, err = dl.request(ctx, d, c, b, deltaproto.Compact) // still far cheaper than the whole file
	if err != nil {
		return err
	}
	return dl.fetchAndApply(ctx, d, o, b, p)
}

// fetchAndApply downloads the delta that a node has offered, applies it to the base b, and adds the result to the cache. It
// tells the node if the delta is wrong.
func (dl *deltas) fetchAndApply(ctx context.Context, d *download, o *offered, b *base, p *contentstore.Progress) error {
	c := o.req.Result
	if o.unproven {
		done, err := dl.rebuilds.zstdTrials.of(c).begin(ctx, dl.rebuilds.bytesAtStake(o))
		if err != nil {
			return err
		}
		defer done()
	}
	if o.req.Installed != nil {
		dl.rebuilds.begun.begin(c, o.Form.Known())
	}
	if err := dl.fetch(ctx, d, o.node, o.Delta, c.Restricted()); err != nil {
		return fmt.Errorf("get the delta: %w", err)
	}
	opened := false // a delta that this machine's disk has damaged may be good for the others
	err := dl.cache.store.Section(o.Delta.SHA256, func(patch *io.SectionReader) error {
		opened = true
		apply := func() error { return dl.applyInTurn(ctx, o, b, patch, p) }
		return dl.rebuilds.applyWhenMemoryAllows(ctx, d, c, apply, func() error { return dl.checkStillNeeded(ctx, c) })
	})
	if ctx.Err() != nil || errors.Is(err, contentstore.ErrHeld) {
		return err // the next fetch finds the delta
	}
	dl.rebuilds.begun.end(c)
	dl.rebuilds.abandon(c)
	_ = dl.cache.store.Remove(o.Delta.SHA256) // after an error, the cache evicts the delta later
	if opened && slices.Contains(o.Needs.Programs, "zstd") {
		dl.rebuilds.zstdTrials.of(c).record(err)
	}
	if opened && isDeltaWrong(err) {
		if o.unproven { // the delta may be good for machines with another zstd
			return fmt.Errorf("%w: the zstd of this machine writes other bytes", rebuild.ErrOtherBytes)
		}
		o.req.Failed = true
		_, _ = dl.post(ctx, d, o.node, &o.req) // if this report is lost, the next machine sends one
	}
	if err == nil {
		dl.usage.record(meter.OfContent(c.Restricted()), api.MirrorUsage{Rebuilt: 1, Saved: c.Size - o.Delta.Size})
		telemetry.For(ctx, dl.log).Info("content rebuilt from a delta", "sha256", c.SHA256, "bytes", c.Size, "delta_bytes", o.Delta.Size, "form", string(o.Form.Known()))
	}
	return err
}

// applyInTurn waits for the turn of a rebuild, checks again that the delta is worth applying, and applies it.
func (dl *deltas) applyInTurn(ctx context.Context, o *offered, b *base, patch *io.SectionReader, p *contentstore.Progress) (err error) {
	c := o.req.Result
	// the node may have understated the needs
	o.Needs, err = rebuild.ReadNeeds(io.NewSectionReader(patch, 0, patch.Size()), c.Size)
	if err != nil {
		return err
	}
	return dl.rebuilds.inTurn(ctx, o.Needs, b.installed != nil && dl.rebuilds.fitsBeside(c, o.Needs), func(beside bool) error {
		// Check again: time has passed, and the delta's download may have shown that the link is fast.
		if err := dl.checkCanApply(c, o.Answer, c.Size); err != nil {
			return err
		}
		apply := func(pieces string) error {
			return dl.applyToBase(ctx, &o.req, b, io.NewSectionReader(patch, 0, patch.Size()), p, pieces)
		}
		if beside {
			return apply("")
		}
		return dl.rebuilds.interrupted.resume(ctx, c, apply)
	})
}

// checkStillNeeded returns an error if a rebuild that waits for memory should be given up. Either a neighbour has the file by
// now, or the rebuild no longer pays off.
func (dl *deltas) checkStillNeeded(ctx context.Context, c api.Content) error {
	if s := dl.neighbours.survey(ctx, c, nil); s.holder != "" && s.role != roleRebuilds {
		return errOvertaken
	}
	return dl.rebuilds.checkWorthRebuilding(c.Size, c.Size, true)
}

// checkCanApply returns an error unless this machine has the disk space and the programs for a delta, and the rebuild is worth
// the bytes that it saves.
func (dl *deltas) checkCanApply(c api.Content, a deltaproto.Answer, saving int64) error {
	free := dl.cache.free()
	room := free - c.Size
	if !dl.cache.has(a.Delta) {
		room -= a.Delta.Size
	}
	if a.Needs.Disk() > room {
		return fmt.Errorf("%w: the disk has %s free", errUnable, api.Bytes(max(free, 0)))
	}
	return cmp.Or(dl.rebuilds.checkWorthRebuilding(c.Size, saving, len(a.Needs.Programs) > 0), checkPrograms(a.Needs.Programs...))
}

// fetch downloads a delta into the cache like any other file, because several machines of a large site may need it. node is
// the address of the node that has offered it. secret means that the delta rebuilds a layer of a container image. Neighbours must
// not be asked for such a delta.
func (dl *deltas) fetch(ctx context.Context, d *download, node string, delta api.Content, secret bool) error {
	for {
		state, err := dl.startOrJoin(ctx, d, File{Content: delta, secret: secret, isDelta: true, offeredBy: node})
		if ctx.Err() != nil {
			dl.cache.fetches.StopUnwanted()
		}
		if err != nil || state.Ready {
			return err
		}
	}
}

// applyToBase applies a delta to an installed package or to a cached file, and adds the result to the cache. pieces is the
// directory for the finished pieces, or "" for a rebuild that runs beside another one and keeps none.
func (dl *deltas) applyToBase(ctx context.Context, req *deltaproto.Request, b *base, patch io.Reader, p *contentstore.Progress, pieces string) (err error) {
	from := func(base rebuild.Base) error {
		return dl.cache.addWritten(ctx, req.Result, func(w io.Writer) error {
			if pieces == "" {
				return rebuild.Apply(ctx, progressWriter{w, p}, base, req.Result.Size, patch, dl.rebuilds.besideScratch())
			}
			return rebuild.Resume(ctx, progressWriter{w, p}, base, req.Result.Size, patch, dl.rebuilds.scratchPath(), pieces)
		})
	}
	if b.installed != nil {
		err = from(rebuild.Unpacked(func(add func(*io.SectionReader) error) error { return b.installed.Each(ctx, req.Installed, add) }))
	} else {
		opening := dl.cache.store.Section(b.file.SHA256, func(file *io.SectionReader) error {
			err = dl.rebuilds.withFileAsBase(ctx, file, req.Installed, from)
			return nil
		})
		if durable.DiskFailed(opening) {
			return opening
		}
		if opening != nil {
			return fmt.Errorf("%w: %s", ErrBaseChanged, opening.Error()) // a damaged base says nothing about the delta
		}
	}
	if err != nil && !isDeltaWrong(err) {
		return fmt.Errorf("%w: %w", errUnable, err)
	}
	return err
}
