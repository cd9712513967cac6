package rebuild

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"strings"

	"redflag/internal/distro/rpmfile"
)

// Base is what a delta starts from.
type Base struct {
	fill     func(*flat) error
	unpacked bool
}

// File is the base that consists of one file of the same kind as the result.
func File(src *io.SectionReader) Base {
	return Base{fill: func(f *flat) error { _, err := f.file(src); return err }}
}

// Unpacked is the base that consists of files that were in an archive, in the order in which each adds them.
func Unpacked(each func(add func(*io.SectionReader) error) error) Base {
	return Base{unpacked: true, fill: func(f *flat) error {
		return each(func(src *io.SectionReader) error {
			f.limit = f.length + mostFlat(src.Size())
			_, err := f.archived(src)
			if err == nil && f.length > f.wanted {
				err = errTooLong
			}
			return err
		})
	}}
}

// forms says what is flattened besides the forms of version 1. A base has only what its result has: a file that is
// flat in only one of the two would cross the link even if it has not changed.
type forms struct {
	newer bool // those of version 2
	sized bool // among them, the files of a sized coder
	// levels are those of levelCoders.
	levels bool
	// kernels are the coders with which the image of a kernel is opened.
	kernels []int
	// withXz lets the program xz unpack, in the form Compact. It accepts a few odd files that stay closed in the form Quick.
	withXz bool
}

// allow reports whether a coder is among the forms.
func (f forms) allow(coder int) bool {
	return coder >= 0 && (coder < firstNewer || f.newer) && (f.sized || !coders[coder].sized)
}

// flat writes flat forms to a file. It takes a part back that turns out to be damaged or too long.
type flat struct {
	ctx    context.Context
	out    *os.File
	buffer *bufio.Writer
	length int64
	// limit is the length at which the current part is too long, and wanted that of the whole.
	limit, wanted int64
	parts         int
	err           error // of the file or of ctx, as opposed to one of the input

	forms
	// opened says that the forms of version 2 have found parts in an archive that version 1 leaves closed.
	opened  bool
	header  *rpmfile.Header // of the package that is being added, with newer
	guesses *guesses        // nil for a base
	// rejected says that a program has refused to unpack a kernel, which it also does if it gets no memory.
	rejected bool
}

// flatten creates the file path, and returns its length. It fails if that would be more than most.
func flatten(ctx context.Context, path string, most int64, with forms, fill func(*flat) error) (int64, error) {
	out, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return 0, err
	}
	defer out.Close()
	f := &flat{ctx: ctx, out: out, buffer: bufio.NewWriterSize(out, 256<<10), wanted: most, forms: with}
	if err := fill(f); err != nil {
		return 0, err
	}
	if f.length > most {
		return 0, errTooLong
	}
	return f.length, errors.Join(f.buffer.Flush(), out.Close())
}

// Write implements io.Writer.
func (f *flat) Write(p []byte) (n int, err error) {
	if f.err == nil {
		f.err = context.Cause(f.ctx)
	}
	if f.err != nil {
		return 0, f.err
	}
	if f.length+int64(len(p)) > f.limit {
		return 0, errTooLong
	}
	n, f.err = f.buffer.Write(p)
	f.length += int64(n)
	return n, f.err
}

// attempt adds what convert writes. If convert fails, it adds src as it is.
func (f *flat) attempt(src *io.SectionReader, convert func() ([]part, error)) ([]part, error) {
	at, limit, count := f.length, f.limit, f.parts
	f.limit = min(limit, at+mostFlat(src.Size()))
	parts, err := convert()
	f.limit = limit
	if err == nil || f.err != nil {
		return parts, f.err
	}
	f.err = f.buffer.Flush()
	_, err = f.out.Seek(at, io.SeekStart)
	f.length, f.parts, f.err = at, count, errors.Join(f.err, err, f.out.Truncate(at))
	return nil, f.plain(src)
}

func (f *flat) plain(src *io.SectionReader) error {
	_, err := io.CopyN(f, whole(src), src.Size())
	return err
}

// whole returns a reader at the start of src.
func whole(src *io.SectionReader) *io.SectionReader { return io.NewSectionReader(src, 0, src.Size()) }

func section(b []byte) *io.SectionReader {
	return io.NewSectionReader(bytes.NewReader(b), 0, int64(len(b)))
}

// headOf returns the first n bytes of src, or fewer. An error shows again when src is copied.
func headOf(src *io.SectionReader, n int) []byte {
	head := make([]byte, n)
	n, _ = src.ReadAt(head, 0)
	return head[:n]
}

// file adds a file of any kind, and returns its compressed parts.
func (f *flat) file(src *io.SectionReader) ([]part, error) {
	f.limit = f.length + mostFlat(src.Size())
	switch head := headOf(src, tarHead); {
	case bytes.HasPrefix(head, []byte(magicAr)):
		return f.attempt(src, func() ([]part, error) { return f.deb(src) })
	case bytes.HasPrefix(head, []byte(rpmfile.Magic)):
		return f.attempt(src, func() ([]part, error) { return f.rpm(src) })
	case f.newer && isTar(head) && coderOf(head, false) < 0:
		// Its other compressed files stay as they are, so that a tar without zip files keeps the flat form of version 1.
		return f.attempt(src, func() ([]part, error) { return f.archive(whole(src), isZip) })
	}
	return f.compressed(src, false)
}

// coderOf returns the number of the coder for a file that begins with head, or -1. It leaves out levelCoders.
func coderOf(head []byte, inArchive bool) int {
	return slices.IndexFunc(coders[:firstLevel], func(c coder) bool {
		occursHere := inArchive && c.inArchives || !inArchive && !c.sized
		return occursHere && !c.isKernel() && c.matches(head)
	})
}

// isCompressed reports whether a file within an archive has a coder.
func isCompressed(head []byte) bool { return coderOf(head, true) >= 0 }

// compressed adds a file that may be compressed.
func (f *flat) compressed(src *io.SectionReader, inArchive bool) ([]part, error) {
	p := part{at: f.length, coder: coderOf(headOf(src, headLength), inArchive)}
	if p.coder == rpmCoder && f.header != nil && strings.Contains(f.header.String(rpmfile.PayloadFlags), "T") {
		p.coder = rpmThreadsCoder
	}
	accepted := f.parts < maxParts && f.allow(p.coder) && f.guesses.accept(f.ctx, p.coder, src, inArchive)
	if !accepted && !inArchive && f.parts < maxParts {
		p.coder = f.levelOf(src)
		accepted = p.coder >= 0
	}
	if !accepted {
		if !inArchive {
			f.guesses.leave(src)
		}
		return nil, f.plain(src)
	}
	return f.attempt(src, func() (_ []part, err error) {
		f.parts++
		if inArchive || coders[p.coder].command == "" {
			err = f.unpack(p.coder, f, src)
		} else {
			err = pipe(func(w io.Writer) error { return f.unpack(p.coder, w, src) }, func(r io.Reader) (err error) {
				p.parts, err = f.archive(r, isCompressed)
				return err
			})
		}
		p.length = f.length - p.at
		return []part{p}, err
	})
}

// pipe passes what write writes, at low priority, to read, which must read to the end or fail. It returns when both have.
func pipe(write func(io.Writer) error, read func(io.Reader) error) error {
	r, w := io.Pipe()
	done := background(func() error { return w.CloseWithError(write(w)) })
	err := read(r)
	_ = r.Close()
	<-done
	return err
}
