package rpmfile

import (
	"io"
	"strconv"
)

// An entry of the archive begins with one of these. Format 6 has only the number of its file in the header.
const (
	magicCpio, magicNumbered = "070701", "07070X"
	// fieldSize is the length of a number in hex. An entry of cpio(5) has cpioFields, among them these two sizes.
	fieldSize                        = 8
	cpioFields, fieldData, fieldName = 13, 6, 11
	trailer                          = "TRAILER!!!\x00"
)

// Archive reads the unpacked archive of a package. Like tar.Reader, it never reads ahead.
type Archive struct {
	files []File
	src   io.Reader
	at    int64 // bytes read
	left  int64 // of the current entry
}

// NewArchive returns the archive of a package that has these files.
func NewArchive(src io.Reader, files []File) *Archive { return &Archive{files: files, src: src} }

// Next moves to the next entry, and returns the size of its content. After the last one it returns io.EOF.
func (a *Archive) Next() (size int64, err error) {
	if _, err := io.Copy(io.Discard, a); err != nil {
		return 0, err
	}
	a.pad()
	switch a.take(int64(len(magicCpio))) {
	case magicNumbered:
		i := number(a.take(fieldSize), 0)
		if i < 0 || i >= int64(len(a.files)) {
			return 0, ErrFormat
		}
		size = a.files[i].stored
	case magicCpio:
		fields := a.take(cpioFields * fieldSize)
		length := number(fields, fieldName)
		if size = number(fields, fieldData); size < 0 || length < 0 || length > maxPath {
			return 0, ErrFormat
		}
		if a.take(length) == trailer {
			return 0, io.EOF
		}
	default:
		return 0, ErrFormat
	}
	a.pad()
	a.left = size
	return size, nil
}

// Read reads the content of the current entry.
func (a *Archive) Read(p []byte) (int, error) {
	if a.left == 0 {
		return 0, io.EOF
	}
	n, err := a.src.Read(p[:min(int64(len(p)), a.left)])
	a.at, a.left = a.at+int64(n), a.left-int64(n)
	if err == io.EOF && a.left > 0 {
		err = ErrFormat
	}
	return n, err
}

// take returns the next n bytes, or fewer after an error, which makes Next fail.
func (a *Archive) take(n int64) string {
	b, _ := io.ReadAll(io.LimitReader(a.src, n))
	a.at += int64(len(b))
	return string(b)
}

// pad skips to a multiple of four bytes.
func (a *Archive) pad() { a.take(-a.at & 3) }

// number returns one of several numbers in hex, or -1.
func number(fields string, i int) int64 {
	if len(fields) < (i+1)*fieldSize {
		return -1
	}
	n, err := strconv.ParseUint(fields[i*fieldSize:][:fieldSize], 16, 32)
	if err != nil {
		return -1
	}
	return int64(n)
}
