package debbase

import (
	"archive/tar"
	"context"
	"crypto/md5" //nolint:gosec // dpkg's own record
	"encoding/hex"
	"errors"
	"io"
	"os"

	"redflag/internal/sources/deb"
)

// Archive is an unpacked package file.
type Archive struct {
	list    list
	control map[string]string
	spool   *os.File
	files   map[string]extent // in spool
}

var errTooLarge = errors.New("the package is too large when unpacked")

// Unpack unpacks a package into the file scratch. The caller closes the archive.
func Unpack(ctx context.Context, src *io.SectionReader, scratch string) (*Archive, error) {
	p, err := deb.OpenWithFiles(src)
	if err != nil {
		return nil, err
	}
	spool, err := os.OpenFile(scratch, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	a := &Archive{control: p.ControlFiles, spool: spool}
	if a.list, a.files, err = readFiles(ctx, p, spool, src.Size()); err != nil {
		return nil, errors.Join(err, a.Close())
	}
	return a, nil
}

// ListOf returns Name.List for the bases of a package.
func ListOf(ctx context.Context, src *io.SectionReader) (string, error) {
	p, err := deb.OpenWithFiles(src)
	if err != nil {
		return "", err
	}
	l, ok := ownList(p)
	if !ok {
		l, _, err = readFiles(ctx, p, io.Discard, src.Size())
	}
	return l.sum(), err
}

// ownList returns the list that a package brings.
func ownList(p *deb.Package) (list, bool) {
	md5sums, ok := p.ControlFiles["md5sums"]
	return parseList(md5sums, p.ControlFiles["conffiles"]), ok
}

// extent is a file among those that readFiles has written.
type extent struct{ at, size int64 }

// Limits of an unpacked package: its files, and its bytes for each byte of the package file, plus a megabyte.
const (
	maxFiles   = 1 << 18
	mostGrowth = 20
)

// readFiles writes the files of a package of this size to spool, and returns its list. Like dpkg, it makes a list
// for a package that brings none.
func readFiles(ctx context.Context, p *deb.Package, spool io.Writer, size int64) (list, map[string]extent, error) {
	at, sums, files := int64(0), list{}, map[string]extent{}
	err := p.Files(func(h *tar.Header, content io.Reader) (done bool, err error) {
		switch name, target := relative(h.Name), relative(h.Linkname); {
		case len(files) > maxFiles || h.Size > mostGrowth*size+1<<20-at:
			return false, errTooLarge
		case h.Typeflag == tar.TypeLink && sums[target] != "":
			files[name], sums[name] = files[target], sums[target]
		case h.Typeflag == tar.TypeReg:
			sum := md5.New() //nolint:gosec // dpkg's own record
			_, err = io.CopyN(io.MultiWriter(spool, sum), content, h.Size)
			files[name], sums[name], at = extent{at, h.Size}, hex.EncodeToString(sum.Sum(nil)), at+h.Size
		}
		return false, errors.Join(err, context.Cause(ctx))
	})
	l, ok := ownList(p)
	if !ok {
		l = parseList(sums.text(), p.ControlFiles["conffiles"])
	}
	return l, files, err
}

// Each passes the files of the base n to add.
func (a *Archive) Each(n *Name, add func(*io.SectionReader) error) error {
	return a.list.each(n, a.control, add, func(name string) error {
		file, ok := a.files[name]
		if !ok {
			return ErrChanged
		}
		return add(io.NewSectionReader(a.spool, file.at, file.size))
	})
}

// Close removes the unpacked files.
func (a *Archive) Close() error { return errors.Join(a.spool.Close(), os.Remove(a.spool.Name())) }
