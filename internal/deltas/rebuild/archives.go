package rebuild

import (
	"archive/tar"
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"redflag/internal/distro/rpmfile"
)

const (
	magicAr = "!<arch>\n"
	// tarHead is how many bytes identify an archive of tar(1). They end with magicTar.
	tarHead, magicTar = 262, "ustar"
	// maxInArchive is the size up to which a file within an archive is held in memory, in bytes. Of larger files, only
	// zip files and kernels are flattened.
	maxInArchive = 16 << 20
)

var errDamaged = errors.New("the archive is damaged")

// deb adds an archive of ar(1) with compressed members.
func (f *flat) deb(src *io.SectionReader) (parts []part, err error) {
	const header, sizeAt, sizeEnd = 60, 48, 58
	done := int64(0)
	for at := int64(len(magicAr)); at+header <= src.Size(); {
		field := headOf(io.NewSectionReader(src, at+sizeAt, header), sizeEnd-sizeAt)
		size, err := strconv.ParseInt(strings.TrimSpace(string(field)), 10, 64)
		if at += header; err != nil || size < 0 || size > src.Size()-at {
			return nil, errDamaged
		}
		within, err := f.member(src, done, at, size)
		if err != nil {
			return nil, err
		}
		parts, done, at = append(parts, within...), at+size, at+size+size%2
	}
	return parts, f.plain(io.NewSectionReader(src, done, src.Size()-done))
}

// rpm adds a package that consists of a lead, two headers and the compressed files.
func (f *flat) rpm(src *io.SectionReader) ([]part, error) {
	const lead, intro, entry = 96, 16, 16
	at := int64(lead)
	for range 2 {
		at += -at & 7
		head := headOf(io.NewSectionReader(src, at, intro), intro)
		if len(head) < intro {
			return nil, errDamaged
		}
		at += intro + entry*int64(binary.BigEndian.Uint32(head[8:])) + int64(binary.BigEndian.Uint32(head[12:]))
	}
	if at > src.Size() {
		return nil, errDamaged
	}
	if f.newer {
		f.header, _ = rpmfile.Read(whole(src)) // without it, the files in the archive stay as they are
	}
	return f.member(src, 0, at, src.Size()-at)
}

// member adds the headers between two offsets of src, and the member that follows them.
func (f *flat) member(src *io.SectionReader, done, at, size int64) ([]part, error) {
	if err := f.plain(io.NewSectionReader(src, done, at-done)); err != nil {
		return nil, err
	}
	src = io.NewSectionReader(src, at, size)
	if !f.newer || !isTar(headOf(src, tarHead)) {
		return f.compressed(src, false)
	}
	f.guesses.enterPlain()
	parts, err := f.attempt(src, func() ([]part, error) { return f.archive(whole(src), isCompressed) })
	f.opened = f.opened || len(parts) > 0
	return parts, err
}

func isTar(head []byte) bool { return len(head) == tarHead && bytes.HasSuffix(head, []byte(magicTar)) }

// archive adds all of src. If that is an archive of tar(1) or of rpm, it flattens the files within that wanted recognises.
func (f *flat) archive(src io.Reader, wanted func(head []byte) bool) (parts []part, err error) {
	in := bufio.NewReaderSize(src, 64<<10)
	to := &struct{ io.Writer }{f} // gets every byte that the reader of the archive reads or skips
	if f.header != nil {
		var files []rpmfile.File
		if files, err = f.header.Files(); err == nil {
			parts, err = f.files(in, rpmEntries{rpmfile.NewArchive(io.TeeReader(in, to), files)}, &to.Writer, wanted)
		}
		f.opened = f.opened || len(parts) > 0
	} else if head, _ := in.Peek(tarHead); isTar(head) {
		parts, err = f.files(in, tarEntries{tar.NewReader(io.TeeReader(in, to))}, &to.Writer, wanted)
	}
	if err != nil {
		return nil, err
	}
	_, err = io.Copy(f, in)
	return parts, err
}

// entries reads the files of an archive one by one, and never ahead.
type entries interface {
	io.Reader
	// next returns the size of the next file, or 0 for another kind of entry. With sparse, that includes holes.
	next() (size int64, sparse bool, err error)
}

type tarEntries struct{ *tar.Reader }

func (e tarEntries) next() (size int64, sparse bool, err error) {
	h, err := e.Next()
	if err != nil || h.Typeflag != tar.TypeReg {
		return 0, false, err
	}
	return h.Size, isSparse(h), nil
}

type rpmEntries struct{ *rpmfile.Archive }

func (e rpmEntries) next() (size int64, sparse bool, err error) {
	size, err = e.Next()
	return size, false, err
}

// files adds the entries of an archive. They come from in, and all that is read of them goes to *to.
func (f *flat) files(in *bufio.Reader, files entries, to *io.Writer, wanted func(head []byte) bool) (parts []part, err error) {
	for {
		size, sparse, err := files.next()
		if errors.Is(err, io.EOF) {
			return parts, nil
		}
		if err != nil {
			return nil, err
		}
		if !f.mayOpen(in, size, sparse, wanted) {
			continue
		}
		within, err := f.held(size, func(w io.Writer) error {
			*to = w
			_, err := io.CopyN(io.Discard, files, size)
			*to = f
			return err
		})
		if err != nil {
			return nil, err
		}
		parts = append(parts, within...)
	}
}

// mayOpen reports whether the file that comes next in an archive may have parts. An error of in shows when it is read.
func (f *flat) mayOpen(in *bufio.Reader, size int64, sparse bool, wanted func(head []byte) bool) bool {
	if len(f.kernels) > 0 && size >= bootHead && !sparse {
		if head, _ := in.Peek(bootHead); isImage(head) {
			return size <= mostKernel
		}
	}
	head, _ := in.Peek(headLength)
	most := int64(maxInArchive)
	if f.newer && isZip(head) && !sparse {
		most = f.limit - f.length
	}
	return size >= headLength && size <= most && wanted(head)
}

// isSparse reports whether the size of an entry includes holes, which the archive does not have.
func isSparse(h *tar.Header) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(h.PAXRecords)), func(key string) bool { return strings.HasPrefix(key, "GNU.sparse.") })
}

// held adds the file within an archive that fill writes. It keeps a copy, which it adds as it is if the file is damaged.
func (f *flat) held(size int64, fill func(io.Writer) error) (parts []part, err error) {
	if size <= maxInArchive {
		var file bytes.Buffer
		if err := fill(&file); err != nil {
			return nil, err
		}
		return f.archived(section(file.Bytes()))
	}
	file, err := os.OpenFile(f.out.Name()+".held", os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		f.err = err // trouble with the disk must not give another flat form
		return nil, err
	}
	discard(file.Name()) // so that a crash leaves nothing; Windows removes it only once it is closed
	defer discard(file.Name())
	defer file.Close()
	out := &bounded{ctx: f.ctx, w: file, left: size}
	if err := fill(out); err != nil {
		f.err = out.err
		return nil, err
	}
	return f.archived(io.NewSectionReader(file, 0, size-out.left))
}
