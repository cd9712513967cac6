package rebuild

import (
	"archive/tar"
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"strconv"
	"strings"
)

const (
	magicAr  = "!<arch>\n"
	magicRPM = "\xed\xab\xee\xdb"
	// maxInArchive is the size up to which a file within an archive is flattened, in bytes. It is held in memory.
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
	return f.member(src, 0, at, src.Size()-at)
}

// member adds the headers between two offsets of src, and the member that follows them.
func (f *flat) member(src *io.SectionReader, done, at, size int64) ([]part, error) {
	if err := f.plain(io.NewSectionReader(src, done, at-done)); err != nil {
		return nil, err
	}
	return f.compressed(io.NewSectionReader(src, at, size), false)
}

// tar adds all of src. If that is an archive of tar(1), it flattens the files within.
func (f *flat) tar(src io.Reader) (parts []part, err error) {
	const magicAt, magicTar = 257, "ustar"
	in := bufio.NewReaderSize(src, 64<<10)
	if head, _ := in.Peek(magicAt + len(magicTar)); len(head) > magicAt && string(head[magicAt:]) == magicTar {
		if parts, err = f.tarFiles(in); err != nil {
			return nil, err
		}
	}
	_, err = io.Copy(f, in)
	return parts, err
}

func (f *flat) tarFiles(in *bufio.Reader) (parts []part, err error) {
	to := &struct{ io.Writer }{f} // gets every byte that files reads or skips
	for files := tar.NewReader(io.TeeReader(in, to)); ; {
		h, err := files.Next()
		if errors.Is(err, io.EOF) {
			return parts, nil
		}
		if err != nil {
			return nil, err
		}
		head, _ := in.Peek(headLength) // Next reports an error
		if h.Typeflag != tar.TypeReg || h.Size > maxInArchive || h.Size < headLength || coderOf(head, true) < 0 {
			continue
		}
		var file bytes.Buffer
		to.Writer = &file
		if _, err := io.CopyN(io.Discard, files, h.Size); err != nil {
			return nil, err
		}
		to.Writer = f
		within, err := f.compressed(io.NewSectionReader(bytes.NewReader(file.Bytes()), 0, int64(file.Len())), true)
		if err != nil {
			return nil, err
		}
		parts = append(parts, within...)
	}
}
