package rebuild

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"os/exec"
	"strings"
)

// The program xz unpacks several times as fast as unxz, which would take two thirds of the time for a kernel's delta.
const (
	// unxzCommand allows the same dictionaries as unxz.
	unxzCommand = "xz -d -T1 --memlimit=17MiB"
	// unxzLevelsCommand allows those of levelCoders.
	unxzLevelsCommand = "xz -d -T1 --memlimit=65MiB"
	// leastForProgram is the size in bytes from which a file is worth starting a program.
	leastForProgram = 8 << 10
)

// unpack writes the flat form of a part.
func (f *flat) unpack(coder int, dst io.Writer, src *io.SectionReader) error {
	c, command := &coders[coder], unxzCommand
	if coder >= firstLevel {
		command = unxzLevelsCommand
	}
	if f.withXz && c.program() == "xz" && src.Size() >= leastForProgram && isOneStream(src) {
		out := &bounded{ctx: f.ctx, w: dst, left: unlimited}
		if err := unpackWith(f.ctx, command, out, whole(src)); err == nil || out.err != nil {
			return err
		}
		if err := context.Cause(f.ctx); err != nil {
			return err
		}
		// The flat form must not depend on whether the program is installed, or was killed.
		dst = &skipping{w: dst, left: unlimited - out.left}
	}
	return c.flatten(dst, bufio.NewReaderSize(whole(src), 64<<10))
}

// isOneStream reports whether the index at the end of an xz file accounts for the whole file. Unlike unxz, the program
// also accepts several streams in a row, which no coder gives again.
func isOneStream(src *io.SectionReader) bool {
	const footerSize, mostIndex = 12, 64 << 10
	footer := headOf(io.NewSectionReader(src, src.Size()-footerSize, footerSize), footerSize)
	if len(footer) < footerSize || !bytes.HasSuffix(footer, []byte("YZ")) {
		return false
	}
	size := 4 * (int64(binary.LittleEndian.Uint32(footer[4:])) + 1)
	at := src.Size() - footerSize - size
	if size > mostIndex || at < xzHeader {
		return false
	}
	index := &recipeReader{src: bufio.NewReader(io.NewSectionReader(src, at+1, size))} // after a byte that marks it
	for range index.number(size) {
		block := index.number(src.Size())
		at -= (block + 3) &^ 3
		index.number(1 << 50) // its unpacked length
	}
	return index.err == nil && at == xzHeader
}

// skipping is a writer that drops its first bytes.
type skipping struct {
	w    io.Writer
	left int64
}

// Write implements io.Writer.
func (s *skipping) Write(p []byte) (int, error) {
	skipped := int(min(s.left, int64(len(p))))
	s.left -= int64(skipped)
	if skipped == len(p) {
		return skipped, nil
	}
	n, err := s.w.Write(p[skipped:])
	return skipped + n, err
}

// Unxz returns the content of src, unpacked by the program xz, and a function to call afterwards. Unless src is
// compressed as dpkg-deb does it and the machine has that program, it returns the bytes of src as they are. If the
// program fails, reading returns ErrProgram.
func Unxz(ctx context.Context, src io.Reader) (_ io.Reader, done func()) {
	in := bufio.NewReader(src)
	head, _ := in.Peek(headLength) // a shorter file does not match
	if _, err := exec.LookPath("xz"); err != nil || !coders[debCoder].matches(head) {
		return in, func() {}
	}
	r, w := io.Pipe()
	ended := background(func() error {
		return w.CloseWithError(runProgram(ctx, strings.Fields(unxzCommand), w, copyOf(in)))
	})
	return r, func() {
		_ = r.Close()
		<-ended
	}
}
