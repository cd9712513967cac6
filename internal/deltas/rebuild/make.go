package rebuild

import (
	"context"
	"errors"
	"io"
	"os"

	"redflag/payload/delta"
)

// Make creates the file path, a delta from base to result. level is a level of zstd. It uses files whose names
// begin with path while it works. It runs no program, and so does not know whether the recipe is right.
func Make(ctx context.Context, path string, base Base, result *io.SectionReader, level int) (Needs, error) {
	from, to := path+".base", path+".result"
	defer discard(from)
	defer discard(to)
	var r recipe
	var err error
	if r.base, err = flatten(ctx, from, 1<<50, base); err != nil {
		return Needs{}, err
	}
	r.result, err = flatten(ctx, to, mostFlat(result.Size()), func(f *flat) (err error) {
		r.parts, err = f.file(result)
		return err
	})
	if err != nil {
		return Needs{}, err
	}
	_, err = create(path, func(w io.Writer) error {
		w = &bounded{ctx: ctx, w: w, left: 1 << 62}
		if _, err := w.Write(r.encode()); err != nil {
			return err
		}
		return delta.MakeFiles(w, from, to, level)
	})
	return r.needs(), err
}

// MakeFiles is Make for a delta between two files that is going to be signed, and that earlier agents download too.
//
// These know only the plain patch, which also takes less time and space. So the flat form is used only if the plain
// patch is more than a tenth of the result, if it halves that, and if it gives the result on this machine. allowed
// has the last word.
func MakeFiles(ctx context.Context, path, base, result string, level int, allowed func() bool) error {
	plain, err := create(path, func(w io.Writer) error { return delta.MakeFiles(w, base, result, level) })
	if err != nil {
		return err
	}
	other := path + ".flat"
	defer discard(other)
	return withFile(base, func(from *io.SectionReader) error {
		return withFile(result, func(to *io.SectionReader) error {
			if plain <= to.Size()/10 || !mayBeCompressed(to) {
				return nil
			}
			if _, err := Make(ctx, other, File(from), to, level); err != nil {
				return err
			}
			if ok, err := gives(ctx, other, plain/2, from, to); !ok || !allowed() {
				return err
			}
			return os.Rename(other, path)
		})
	})
}

func mayBeCompressed(src *io.SectionReader) bool {
	head := headOf(src, headLength)
	return coderOf(head, false) >= 0 || len(head) == headLength && (string(head[:len(magicAr)]) == magicAr || string(head[:len(magicRPM)]) == magicRPM)
}

// gives reports whether the delta at path is no longer than most, and gives result.
func gives(ctx context.Context, path string, most int64, base, result *io.SectionReader) (ok bool, err error) {
	err = withFile(path, func(d *io.SectionReader) error {
		if d.Size() > most {
			return nil
		}
		want := &comparing{with: whole(result)}
		err := Apply(ctx, want, File(base), result.Size(), d, path+".base")
		ok = err == nil && want.length == result.Size()
		if errors.Is(err, ErrProgram) || errors.Is(err, ErrTooSlow) || errors.Is(err, errTooLong) || errors.Is(err, errDiffers) {
			return nil
		}
		return err
	})
	return ok, err
}

var errDiffers = errors.New("the output differs")

// comparing is a writer that fails at the first difference.
type comparing struct {
	with   io.Reader
	length int64
}

// Write implements io.Writer.
func (c *comparing) Write(p []byte) (int, error) {
	want := make([]byte, len(p))
	if _, err := io.ReadFull(c.with, want); err != nil || string(want) != string(p) {
		return 0, errDiffers
	}
	c.length += int64(len(p))
	return len(p), nil
}

func withFile(path string, use func(*io.SectionReader) error) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return err
	}
	return use(io.NewSectionReader(f, 0, st.Size()))
}
