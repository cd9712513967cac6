package rebuild

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"io"
	"os"

	"redflag/internal/distro/rpmfile"
	"redflag/payload/delta"
)

// Form is the format of the patch in a delta.
type Form int

// The forms.
const (
	// Quick is the first format of payload/delta, which all versions apply.
	Quick Form = iota
	// Compact is its second format: fewer bytes for more processor time.
	Compact
)

// Options say which delta Make makes.
type Options struct {
	// Level is a level of zstd.
	Level int
	// Version is that of the machines which apply the delta.
	Version int
	// NoPrograms leaves the parts compressed that only xz or zstd would compress again.
	NoPrograms bool
	// Trials opens a zstd archive even if this machine can neither reproduce it nor send a sample. See ErrUnproven.
	Trials bool
	// Form counts from VersionCompact on. Below that it is Quick.
	Form Form
	// Memory is the bytes that the machines can spare. If it suffices, the form Compact opens the image of a kernel.
	Memory int64
	// AllLevels opens a package that has xz at any level. Each machine must then pass Made.Probes to Check.
	AllLevels bool
}

func (o Options) compact() bool { return o.Form == Compact && o.Version >= VersionCompact }

// forms returns those of the result.
func (o Options) forms() forms {
	newer := o.Version >= VersionProbes
	f := forms{newer: newer, sized: newer, withXz: o.compact(), levels: newer && o.AllLevels}
	if o.compact() && !o.NoPrograms {
		f.kernels = kernelCoders
	}
	return f
}

// patch writes the patch between two files.
func (o Options) patch(dst io.Writer, base, result string) error {
	if o.compact() {
		return delta.MakeCompactFiles(dst, base, result)
	}
	return delta.MakeFiles(dst, base, result, o.Level)
}

// Made describes a delta.
type Made struct {
	Needs
	// Version is the lowest that a machine must have.
	Version int
	// Probes are for Check.
	Probes []Probe
	// Closed is the bytes of the result that stay compressed, because no coder gives them again.
	Closed int64
	// HasKernel says that the result has a kernel which the form Compact may open. Otherwise Options.Memory makes no difference.
	HasKernel bool
	// Class is the least MemoryClass that gives this delta. It is 0 unless the kernel is opened.
	Class int64
}

// Make creates the file path, a delta from base to result. It uses files whose names begin with path while it works.
// It checks the beginning of the compressed parts with the programs that this machine has.
func Make(ctx context.Context, path string, base Base, result *io.SectionReader, o Options) (Made, error) {
	from, to := path+".base", path+".result"
	defer discard(from)
	defer discard(to)
	r := recipe{compact: o.compact()}
	var err error
	g := &guesses{Options: o, size: result.Size(), unpacked: base.unpacked, byCoder: map[int]*guess{}}
	r.result, err = flatten(ctx, to, mostFlat(result.Size()), o.forms(), func(f *flat) (err error) {
		f.guesses = g
		r.parts, err = f.file(result)
		r.newer = f.opened || uses(r.parts, func(coder int) bool { return coder >= firstNewer })
		return err
	})
	if err != nil {
		return Made{}, err
	}
	if r.base, err = flatten(ctx, from, 1<<50, r.forms(), base.fill); err != nil {
		return Made{}, err
	}
	made := Made{Needs: r.needs(result.Size()), Version: VersionFirst, Probes: g.probes(ctx), Closed: g.closed, HasKernel: g.hasKernel}
	if err := checkLevelProbes(r.parts, made.Probes); err != nil {
		return Made{}, err
	}
	if opened := r.forms().kernels; len(opened) > 0 {
		made.Class = classOf(opened[0])
		made.Probes = append(made.Probes, g.kernelProbe)
	}
	if r.newer || g.doubted {
		made.Version = VersionProbes
	}
	if o.compact() {
		made.Version = VersionCompact
	}
	_, err = create(path, func(w io.Writer) error {
		w = &bounded{ctx: ctx, w: w, left: unlimited}
		if _, err := w.Write(r.encode()); err != nil {
			return err
		}
		return o.patch(w, from, to)
	})
	return made, err
}

// MakeFiles is Make for a delta between two files that is going to be signed.
//
// The plain patch takes less time and space, and an agent that updates itself may know no other. So the flat form is
// used only for a compressed file, if the plain patch is more than a tenth of the result, if the flat form halves that,
// and if it gives the result on this machine.
func MakeFiles(ctx context.Context, path, base, result string, level int) error {
	_, err := makeFiles(ctx, path, base, result, Options{Level: level, Version: VersionProbes})
	return err
}

// MakeCompactFiles is MakeFiles in the form Compact, which only machines with VersionCompact apply. It opens no kernel,
// because one delta serves machines of all sizes.
func MakeCompactFiles(ctx context.Context, path, base, result string) error {
	o := Options{Level: 1, Version: VersionCompact, Form: Compact}
	return withFile(result, func(to *io.SectionReader) error {
		if mayBeCompressed(to) {
			isFlat, err := makeFiles(ctx, path, base, result, o)
			if err != nil || isFlat {
				return err
			}
		}
		_, err := create(path, func(w io.Writer) error { return o.patch(&bounded{ctx: ctx, w: w, left: unlimited}, base, result) })
		return err
	})
}

// makeFiles makes the plain patch in the form Quick, and then tries to replace it by the flat form.
func makeFiles(ctx context.Context, path, base, result string, o Options) (isFlat bool, err error) {
	plain, err := create(path, func(w io.Writer) error { return delta.MakeFiles(w, base, result, o.Level) })
	if err != nil {
		return false, err
	}
	other := path + ".flat"
	defer discard(other)
	err = withFile(base, func(from *io.SectionReader) error {
		return withFile(result, func(to *io.SectionReader) error {
			if plain <= to.Size()/10 || !mayBeCompressed(to) {
				return nil
			}
			if _, err := Make(ctx, other, File(from), to, o); err != nil {
				return err
			}
			isFlat, err = gives(ctx, other, plain/2, from, to)
			if err != nil || !isFlat {
				return err
			}
			return os.Rename(other, path)
		})
	})
	return isFlat, err
}

func mayBeCompressed(src *io.SectionReader) bool {
	head := headOf(src, tarHead)
	return coderOf(head, false) >= 0 || bytes.HasPrefix(head, []byte(magicAr)) || bytes.HasPrefix(head, []byte(rpmfile.Magic)) ||
		isTar(head) && holdsZip(src)
}

// holdsZip reports whether an archive of tar(1) has a zip file. It reads only the beginning of each file.
func holdsZip(src *io.SectionReader) bool {
	for files := tar.NewReader(whole(src)); ; {
		if _, err := files.Next(); err != nil {
			return false
		}
		if head, _ := io.ReadAll(io.LimitReader(files, headLength)); isZip(head) { // Next reports an error
			return true
		}
	}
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
		unable := errors.Is(err, ErrProgram) || errors.Is(err, ErrTooSlow)
		if unable || errors.Is(err, errTooLong) || errors.Is(err, errDiffers) {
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
