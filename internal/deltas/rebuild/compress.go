package rebuild

import (
	"context"
	"fmt"
	"io"
	"os"
)

// compressor compresses the parts of a flat result. A block of xz and a file within an archive are jobs, of which
// several run at once. Any other part is one stream, which passes through one program.
type compressor struct {
	src     io.Reader // the flat result
	workers *workers
}

// copy writes the content of a part, with the parts within it compressed.
func (c *compressor) copy(ctx context.Context, dst io.Writer, outer part) error {
	out := &ordered{dst: dst}
	at := outer.at
	for _, p := range outer.parts {
		if _, err := io.CopyN(out, c.src, p.at-at); err != nil {
			return err
		}
		if err := c.compress(ctx, out, p); err != nil {
			return err
		}
		at = p.at + p.length
	}
	if _, err := io.CopyN(out, c.src, outer.at+outer.length-at); err != nil {
		return err
	}
	return out.flush()
}

// compress writes a part in its compressed form.
func (c *compressor) compress(ctx context.Context, out *ordered, p part) error {
	coder := &coders[p.coder]
	fill := func(w io.Writer) error { return c.copy(ctx, w, p) }
	switch {
	case coder.command == "":
		return coder.restore(out, io.LimitReader(c.src, p.length))
	case coder.blocks != nil:
		return c.inBlocks(ctx, out, coder.blocks, fill)
	case coder.inArchives:
		return c.asOneJob(ctx, out, coder, fill)
	}
	if err := out.flush(); err != nil {
		return err
	}
	defer c.workers.setAside(coder.memory.of(p.length))()
	return coder.run(ctx, out.dst, fill)
}

// asOneJob compresses what fill writes with the program of a coder.
func (c *compressor) asOneJob(ctx context.Context, out *ordered, coder *coder, fill func(io.Writer) error) error {
	in, err := c.workers.newInput(task{
		name: coder.command, memory: coder.memory,
		run: func(ctx context.Context, dst *os.File, in *input, moved *progress) error {
			out := &bounded{ctx: ctx, w: moved.of(dst), left: unlimited}
			return out.causeOf(coder.run(ctx, out, copyOf(in.content())))
		},
	})
	if err != nil {
		return err
	}
	if err := fill(in); err != nil {
		in.close()
		return err
	}
	return c.workers.start(ctx, in, out, func(*io.SectionReader) {})
}

// inBlocks compresses what fill writes to an xz file, with a job for each block.
func (c *compressor) inBlocks(ctx context.Context, out *ordered, x *xzBlocks, fill func(io.Writer) error) error {
	if _, err := out.Write(x.header()); err != nil {
		return err
	}
	var index xzIndex
	blocks := &divider{
		size: x.size(), workers: c.workers,
		task:  task{name: fmt.Sprint(x.command(), " ", x.check), memory: x.memory, run: x.compressBlock},
		start: func(in *input) error { return c.workers.start(ctx, in, out, index.add) },
	}
	if err := fill(blocks); err != nil {
		blocks.drop()
		return err
	}
	if err := blocks.cut(); err != nil {
		return err
	}
	return out.later(nil, func(w io.Writer) error {
		_, err := w.Write(x.trailer(&index))
		return err
	})
}

// divider is a writer that starts a job for every size bytes.
type divider struct {
	size    int64
	workers *workers
	task    task
	start   func(*input) error
	in      *input // nil between two jobs
}

// Write implements io.Writer.
func (d *divider) Write(p []byte) (written int, err error) {
	for written < len(p) {
		if d.in == nil {
			if d.in, err = d.workers.newInput(d.task); err != nil {
				return written, err
			}
		}
		rest := p[written:]
		n, err := d.in.Write(rest[:min(int64(len(rest)), d.size-d.in.length)])
		written += n
		if err == nil && d.in.length == d.size {
			err = d.cut()
		}
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

// cut starts the job for the bytes since the last one, if there are any.
func (d *divider) cut() error {
	in := d.in
	if in == nil {
		return nil
	}
	d.in = nil
	return d.start(in)
}

// drop discards the bytes since the last job.
func (d *divider) drop() {
	if d.in != nil {
		d.in.close()
	}
}
