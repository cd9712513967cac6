package pkgbase

import (
	"bufio"
	"context"
	"encoding/hex"
	"errors"
	"hash"
	"io"
	"os"

	"redflag/internal/deltas/rebuild"
	"redflag/internal/distro/rpmfile"
	"redflag/internal/distro/sources/deb"
)

// Limits of an unpacked package: its files, and its bytes for each byte of the package file, plus a megabyte.
const (
	maxFiles   = 1 << 18
	mostGrowth = 20
)

var errTooLarge = errors.New("the package is too large when unpacked")

// Identify returns the package that a file is, or zero.
func Identify(src io.Reader) Package {
	if p := identify(bufio.NewReader(src)); p.valid() {
		return p
	}
	return Package{}
}

func identify(in *bufio.Reader) Package {
	if magic, _ := in.Peek(len(rpmfile.Magic)); string(magic) == rpmfile.Magic {
		h, err := rpmfile.Read(in)
		if err != nil {
			return Package{}
		}
		name, version, arch := h.Package()
		return Package{name, version, arch, true}
	}
	p, err := deb.Open(in)
	if err != nil {
		return Package{}
	}
	return Package{Name: p.Control["Package"], Version: p.Control["Version"], Arch: p.Control["Architecture"]}
}

// CheckFile returns an error unless a file is this package, and can be unpacked to its end.
func (p Package) CheckFile(ctx context.Context, src *io.SectionReader) error {
	if Identify(io.NewSectionReader(src, 0, src.Size())) != p {
		return errors.New("it is not that package")
	}
	_, _, err := read(ctx, src, struct{ io.Writer }{io.Discard}, nil) // for io.Discard itself, read skips the contents
	if errors.Is(err, errTooLarge) {
		return nil // it gives no delta, but that is no fault of the file
	}
	return err
}

// ListOf returns Name.List for the bases of a package.
func ListOf(ctx context.Context, src *io.SectionReader) (string, error) {
	m, _, err := read(ctx, src, io.Discard, nil)
	if err != nil {
		return "", err
	}
	return m.id, nil
}

// read describes a package file, and writes the contents of its files to w. It returns where each is, by its sum.
func read(ctx context.Context, src *io.SectionReader, w io.Writer, through filter) (*manifest, map[string]extent, error) {
	reader, magic := readDeb, make([]byte, len(rpmfile.Magic))
	if _, err := src.ReadAt(magic, 0); err == nil && string(magic) == rpmfile.Magic {
		reader = readRPM
	}
	to := &spool{w: w, filter: through, most: mostGrowth*src.Size() + 1<<20, files: map[string]extent{}}
	m, err := reader(ctx, io.NewSectionReader(src, 0, src.Size()), to)
	return m, to.files, err
}

// filter is for deb.Package.Filter.
type filter = func(io.Reader) (io.Reader, func())

// spool takes the contents of a package's files, one after the other.
type spool struct {
	filter   filter
	w        io.Writer
	at, most int64
	files    map[string]extent // by their sums
}

// extent is a file in a spool.
type extent struct{ at, size int64 }

// add adds a file, and returns its sum.
func (s *spool) add(content io.Reader, size int64, sum hash.Hash) (string, error) {
	if size > s.most-s.at {
		return "", errTooLarge
	}
	_, err := io.CopyN(io.MultiWriter(s.w, sum), content, size)
	name := hex.EncodeToString(sum.Sum(nil))
	s.files[name], s.at = extent{s.at, size}, s.at+size
	return name, err
}

// Archive is an unpacked package file.
type Archive struct {
	manifest *manifest
	spool    *os.File
	files    map[string]extent // by their sums
}

// Unpack unpacks a package into the file scratch. The caller closes the archive.
func Unpack(ctx context.Context, src *io.SectionReader, scratch string) (*Archive, error) {
	spool, err := os.OpenFile(scratch, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	a := &Archive{spool: spool}
	withXz := func(archive io.Reader) (io.Reader, func()) { return rebuild.Unxz(ctx, archive) }
	a.manifest, a.files, err = read(ctx, src, spool, withXz)
	if errors.Is(err, rebuild.ErrProgram) && ctx.Err() == nil { // it was killed, or is that of BusyBox
		a.manifest, a.files, err = read(ctx, src, io.NewOffsetWriter(spool, 0), nil)
	}
	if err != nil {
		return nil, errors.Join(err, a.Close())
	}
	return a, nil
}

// Each passes the files of the base n to add.
func (a *Archive) Each(n *Name, add func(*io.SectionReader) error) error {
	return a.manifest.each(n, add, func(name string) error {
		file, ok := a.files[a.manifest.files[name]]
		if !ok {
			return ErrChanged
		}
		return add(io.NewSectionReader(a.spool, file.at, file.size))
	})
}

// Close removes the unpacked files.
func (a *Archive) Close() error { return errors.Join(a.spool.Close(), os.Remove(a.spool.Name())) }
