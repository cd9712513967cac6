package rebuild

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"redflag/internal/deltas/gziptokens"
	"redflag/payload/delta"
)

// ApplyFile applies a delta of MakeFiles. See Resume. dir is needed only if Needs.Scratch is above zero.
func ApplyFile(ctx context.Context, dst io.Writer, base *io.SectionReader, length int64, src io.Reader, scratch, dir string) error {
	patch := bufio.NewReader(src)
	if hasRecipe(patch) {
		return Resume(ctx, dst, File(base), length, patch, scratch, dir)
	}
	if isCompact(patch) {
		var stop func()
		ctx, stop = watchMemory(ctx)
		defer stop()
	}
	return delta.Apply(&bounded{ctx: ctx, w: dst, left: length}, base, base.Size(), length, patch)
}

// Apply applies the delta src to base at low priority, and writes the result to dst: at most length bytes. It needs
// files whose names begin with scratch while it works, and uses as many cores as the machine has memory for. It stops
// with ErrMemory if the machine runs short of memory, and with ErrTooSlow if it makes no progress.
func Apply(ctx context.Context, dst io.Writer, base Base, length int64, src io.Reader, scratch string) error {
	dir := scratch + ".pieces"
	defer os.RemoveAll(dir) //nolint:errcheck // like discard
	return Resume(ctx, dst, base, length, src, scratch, dir)
}

// Resume is Apply that leaves what it has compressed in the directory dir, which it creates: at most about twice length
// bytes, if the disk has room. A later call writes the whole result again, but compresses only what dir lacks. The
// caller removes dir.
func Resume(ctx context.Context, dst io.Writer, base Base, length int64, src io.Reader, scratch, dir string) error {
	moved := new(progress)
	ctx, cancel := watchProgress(ctx, moved)
	defer cancel()
	patch := bufio.NewReader(interruptible{ctx, src})
	r, err := readRecipe(patch, length)
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	if r.compact || memoryOf(r.parts) > 0 { // the others take about as little as a download
		var stop func()
		ctx, stop = watchMemory(ctx)
		defer stop()
	}
	defer discard(scratch)
	out := &bounded{ctx: ctx, w: moved.of(dst), left: length}
	err = <-background(func() error {
		if err := r.flattenBase(ctx, scratch, base, moved); err != nil {
			return fmt.Errorf("read the base: %w", err)
		}
		spare, forPieces := spareResources(&r, length, filepath.Dir(scratch))
		pieces, err := openPieces(dir, forPieces)
		if err != nil {
			return err
		}
		defer pieces.tidy()
		workers := newWorkers(spare, pieces, moved)
		return withFile(scratch, func(from *io.SectionReader) error { return r.follow(ctx, out, from, patch, workers) })
	})
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return out.causeOf(err)
}

// flattenBase creates the file path with the flat form of base.
func (r *recipe) flattenBase(ctx context.Context, path string, base Base, moved *progress) error {
	flattened, err := flatten(ctx, path, r.base, r.forms(), func(f *flat) error {
		f.buffer.Reset(moved.of(f.out))
		err := base.fill(f)
		if err == nil && f.rejected && f.length != r.base {
			return fmt.Errorf("%w: the earlier kernel could not be unpacked", ErrProgram)
		}
		return err
	})
	if errors.Is(err, errTooLong) || err == nil && flattened != r.base {
		return delta.ErrVersions
	}
	return err
}

// follow applies the patch to the flat base, and compresses the flat result. No job outlasts it.
func (r *recipe) follow(ctx context.Context, dst io.Writer, base io.ReaderAt, patch io.Reader, w *workers) error {
	defer w.all.Wait()
	ctx, endJobs := context.WithCancel(ctx)
	defer endJobs()
	return pipe(
		func(flat io.Writer) error { return delta.Apply(w.progress.of(flat), base, r.base, r.result, patch) },
		func(flat io.Reader) error {
			c := &compressor{src: flat, workers: w}
			if err := c.copy(ctx, dst, part{length: r.result, parts: r.parts}); err != nil {
				return err
			}
			_, err := io.Copy(io.Discard, flat) // no more bytes, but the patch may have an error at its end
			return err
		},
	)
}

// Wrong reports whether an error of Apply means that the delta does not give its result, as opposed to trouble
// on this machine.
func Wrong(err error) bool {
	return errors.Is(err, delta.ErrFormat) || errors.Is(err, delta.ErrVersions) || errors.Is(err, gziptokens.ErrFormat) || errors.Is(err, errTooLong)
}
