package deltas

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/pkgbase"
	"redflag/internal/deltas/rebuild"
	"redflag/p2p/contentstore"
)

const (
	// level is the level of zstd for deltas. Higher ones take several times as long, and gain a few percent.
	level = 11
	// mostPercent is the largest size of a delta that is offered, in percent of its result.
	mostPercent = 70
	// diskInterval is how often the free disk space is checked while a delta is made.
	diskInterval = 200 * time.Millisecond
	// diskStep is the room in bytes that is made for the scratch files until the next check.
	diskStep = 32 << 20
)

var (
	errNoBase = errors.New("the earlier version is not available")
	errDisk   = errors.New("the disk is nearly full")
)

func (d *Deltas) scratch() string { return filepath.Join(d.records.dir, "scratch") }

// make makes a delta, and records the outcome unless another attempt may have a better one.
func (d *Deltas) make(ctx context.Context, req *deltaproto.Request, keep keeper) deltaproto.Answer {
	log := telemetry.For(ctx, d.log).With("name", contentstore.ItemOf(req.Result).Name, "bytes", req.Result.Size)
	base, err := d.fetch(ctx, req, keep)
	var r record
	if err == nil {
		err = d.alone(ctx, func(ctx context.Context) (err error) {
			if a, ok := d.known(req); ok { // the job for another amount of memory has made the same delta
				r.Answer = a
				return nil
			}
			began := time.Now()
			if r, err = d.write(ctx, req, base); err == nil {
				log.Info("delta made", "outcome", string(r.Outcome), "form", string(r.Form.Known()), "delta_bytes", r.Delta.Size, "ms", time.Since(began).Milliseconds())
				err = d.records.add(req, r)
			}
			return err
		})
	}
	if err != nil {
		return notMade(log, err)
	}
	return r.Answer
}

// notMade logs why there is no delta, and returns the answer for that reason.
func notMade(log hclog.Logger, err error) deltaproto.Answer {
	if errors.Is(err, errNoBase) || errors.Is(err, pkgbase.ErrChanged) {
		log.Info("delta not made", telemetry.KeyError, err)
		return deltaproto.Answer{Outcome: deltaproto.NoBase}
	}
	log.Warn("delta not made", telemetry.KeyError, err)
	return deltaproto.Answer{Outcome: deltaproto.Failed}
}

// baseError marks an error in fetching or reading the earlier version as errNoBase, unless this node's disk caused it.
func baseError(err error) error {
	if _, disk := errors.AsType[*fs.PathError](err); disk || durable.DiskFailed(err) {
		return err
	}
	return fmt.Errorf("%w: %w", errNoBase, err)
}

// alone runs f while no other delta is made, with an empty scratch directory. It ends the context of f
// before the scratch files take the disk space that the Raft log needs.
func (d *Deltas) alone(ctx context.Context, f func(context.Context) error) error {
	select {
	case d.making <- struct{}{}:
		defer func() { <-d.making }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := os.MkdirAll(d.scratch(), 0o700); err != nil {
		return err
	}
	defer os.RemoveAll(d.scratch()) //nolint:errcheck // the next start tries again
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	d.endMaking.Store(&cancel)
	go func() {
		for range backoff.NowAndEvery(ctx, diskInterval) {
			if d.cfg.Replica.FreeDisk() < diskStep {
				d.cfg.Mirror.GiveWay(ctx, diskStep)
			}
			if d.cfg.Replica.FreeDisk() < 0 {
				cancel(errDisk)
			}
		}
	}()
	if err := f(ctx); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

// GiveWay is for replica.Replica.GiveWay. If the scratch files of a delta take the room, it ends that work, and returns
// when they are gone. Machines can do without a delta.
func (d *Deltas) GiveWay(ctx context.Context, size int64) {
	end := d.endMaking.Load()
	if end == nil || d.cfg.Replica.FreeDisk()+d.scratchSize() < size {
		return
	}
	(*end)(errDisk)
	ctx, cancel := context.WithTimeout(ctx, requestWait) // the next delta may have begun
	defer cancel()
	select {
	case d.making <- struct{}{}:
		<-d.making
	case <-ctx.Done():
	}
}

func (d *Deltas) scratchSize() (size int64) {
	files, _ := os.ReadDir(d.scratch()) // it exists only while a delta is made
	for _, f := range files {
		if info, err := f.Info(); err == nil {
			size += info.Size()
		}
	}
	return size
}

// write makes a delta from two files of the mirror, and adds it to the mirror if it is worth it.
func (d *Deltas) write(ctx context.Context, req *deltaproto.Request, base api.Content) (r record, err error) {
	store, path := d.cfg.Mirror.Store(), filepath.Join(d.scratch(), "delta")
	from, _ := store.Get(base.SHA256)
	to, _ := store.Get(req.Result.SHA256)
	r.Restricted, r.RestrictedBase = to.Restricted, from.Restricted
	if req.Installed != nil && from.Restricted { // the key of the pair does not name this file
		return r, errNoBase
	}
	var made rebuild.Made
	if req.Unpacked {
		r.Unpacked, r.Modified = true, store.Modified(to.SHA256)
		err = d.writeUnpacked(path, base, req.Result)
	} else {
		err = d.withBase(ctx, req.Installed, base, func(base rebuild.Base) error {
			return store.Section(req.Result.SHA256, func(result *io.SectionReader) (err error) {
				made, err = rebuild.Make(ctx, path, base, result, optionsOf(req))
				return err
			})
		})
	}
	if err != nil {
		return r, err
	}
	r.setForm(formOf(req), &made)
	f, err := os.Open(path)
	if err != nil {
		return r, err
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if r.Outcome = outcomeOf(req, &made, size, to.Size); err != nil || r.Outcome != deltaproto.Ready {
		return r, err
	}
	r.Needs = made.Needs
	if req.Version >= rebuild.VersionProbes {
		r.Probes = made.Probes
	}
	r.Delta, err = d.cfg.Mirror.PutFile(io.NewSectionReader(f, 0, size))
	return r, err
}

// outcomeOf returns whether a delta of size bytes to a result of whole bytes is offered, or why not.
func outcomeOf(req *deltaproto.Request, made *rebuild.Made, size, whole int64) deltaproto.Outcome {
	switch {
	case size <= whole*mostPercent/100:
		return deltaproto.Ready
	case made.Closed > whole/2 && req.Version >= rebuild.VersionProbes:
		return deltaproto.Compressor
	}
	return deltaproto.NoGain
}

// withBase calls use with a file of the mirror or, if installed is not nil, with what a machine has of it.
func (d *Deltas) withBase(ctx context.Context, installed *pkgbase.Name, file api.Content, use func(rebuild.Base) error) error {
	return d.cfg.Mirror.Store().Section(file.SHA256, func(src *io.SectionReader) error {
		if installed == nil {
			return use(rebuild.File(src))
		}
		archive, err := pkgbase.Unpack(ctx, src, filepath.Join(d.scratch(), "unpacked"))
		if err != nil {
			return baseError(err)
		}
		defer archive.Close() //nolint:errcheck // the scratch directory is removed anyway
		return use(rebuild.Unpacked(func(add func(*io.SectionReader) error) error { return archive.Each(installed, add) }))
	})
}
