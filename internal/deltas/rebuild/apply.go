package rebuild

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"redflag/internal/deltas/gziptokens"
	"redflag/payload/delta"
)

// ApplyFile applies a delta of MakeFiles. See Apply.
func ApplyFile(ctx context.Context, dst io.Writer, base *io.SectionReader, length int64, src io.Reader, scratch string) error {
	patch := bufio.NewReader(src)
	if hasRecipe(patch) {
		return Apply(ctx, dst, File(base), length, patch, scratch)
	}
	if isCompact(patch) {
		var stop func()
		ctx, stop = watchMemory(ctx)
		defer stop()
	}
	return delta.Apply(&bounded{ctx: ctx, w: dst, left: length}, base, base.Size(), length, patch)
}

// Apply applies the delta src to base at low priority, and writes the result to dst: at most length bytes. It needs
// a file at scratch while it works. It stops with ErrMemory if the machine runs short of memory, and with ErrTooSlow
// if it makes no progress.
func Apply(ctx context.Context, dst io.Writer, base Base, length int64, src io.Reader, scratch string) error {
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
	err = <-background(func() error {
		flattened, err := flatten(ctx, scratch, r.base, r.forms(), func(f *flat) error {
			f.buffer.Reset(moved.of(f.out))
			err := base.fill(f)
			if err == nil && f.rejected && f.length != r.base {
				return fmt.Errorf("%w: the earlier kernel could not be unpacked", ErrProgram)
			}
			return err
		})
		if errors.Is(err, errTooLong) || err == nil && flattened != r.base {
			err = delta.ErrVersions
		}
		if err != nil {
			return fmt.Errorf("read the base: %w", err)
		}
		out := &bounded{ctx: ctx, w: moved.of(dst), left: length}
		err = withFile(scratch, func(from *io.SectionReader) error {
			return pipe(
				func(w io.Writer) error { return delta.Apply(moved.of(w), from, r.base, r.result, patch) },
				func(in io.Reader) error { return r.follow(ctx, out, in) },
			)
		})
		return cmp.Or(out.err, err) // a program whose output is refused only reports a broken pipe
	})
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// follow compresses the flat result.
func (r *recipe) follow(ctx context.Context, dst io.Writer, src io.Reader) error {
	if err := compress(ctx, dst, src, r.parts, 0, r.result); err != nil {
		return err
	}
	_, err := io.Copy(io.Discard, src) // no more bytes, but the patch may have an error at its end
	return err
}

// compress copies the bytes between two offsets of the flat result, and compresses the parts among them.
func compress(ctx context.Context, dst io.Writer, src io.Reader, parts []part, at, end int64) error {
	for _, p := range parts {
		_, err := io.CopyN(dst, src, p.at-at)
		if err != nil {
			return err
		}
		at = p.at + p.length
		if c := &coders[p.coder]; c.command == "" {
			err = c.restore(dst, io.LimitReader(src, p.length))
		} else {
			err = c.run(ctx, dst, func(w io.Writer) error { return compress(ctx, w, src, p.parts, p.at, at) })
		}
		if err != nil {
			return err
		}
	}
	_, err := io.CopyN(dst, src, end-at)
	return err
}

// Wrong reports whether an error of Apply means that the delta does not give its result, as opposed to trouble
// on this machine.
func Wrong(err error) bool {
	return errors.Is(err, delta.ErrFormat) || errors.Is(err, delta.ErrVersions) || errors.Is(err, gziptokens.ErrFormat) || errors.Is(err, errTooLong)
}
