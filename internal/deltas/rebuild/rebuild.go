// Package rebuild makes and applies deltas between files that may be compressed. Package payload/delta finds
// the differences; this one chooses the form in which two files have few.
//
// That form is flat: the file with its compressed parts replaced by their contents. A recipe says where these parts
// are, and which of a fixed list of coders compresses them again. A delta can name no path and no option of a
// program. The caller verifies the result, because another version of a program may write other bytes.
//
// # Format
//
// Stored deltas depend on this format, on the numbers of the coders, and on the flat form of every file. A delta
// is either a patch of payload/delta between the files as they are, or
//
//	"RFR1", or "RFR2" with the flat forms of version 2
//	uvarint  length of the flat base
//	uvarint  length of the flat result
//	parts    of the flat result
//	a patch of payload/delta between these two
//
// where parts are their number, and for each
//
//	uvarint  bytes since the end of the last part, which stay as they are
//	uvarint  number of its coder
//	uvarint  its length
//	parts    within it
//
// The patch has either format of payload/delta. The image of a kernel in the base is flat only if a part of the result
// has its coder.
package rebuild

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"path"
	"slices"
	"time"
)

// The versions number what this package can do.
const (
	// VersionFirst applies the flat forms of "RFR1". A request without a version means this one.
	VersionFirst = 1
	// VersionProbes checks probes, has the coders from firstNewer on, and flattens the files
	// in RPM packages and in Debian packages without compression.
	VersionProbes = 2
	// VersionCompact applies the form Compact, and opens the images of kernels.
	VersionCompact = 3
	// Version is that of this program.
	Version = VersionCompact
)

const (
	magic, magicNewer = "RFR1", "RFR2"
	// magicCompact begins a patch of payload/delta in its second format.
	magicCompact = "RFD2"
	// mostGrowth is how many times as long as a file its flat form may be, plus slack bytes for the padding of
	// small archives. A kernel package grows 6 times.
	mostGrowth = 20
	slack      = 64 << 10
	// maxParts bounds the parts of a recipe, and maxDepth their nesting: files within members of a package.
	maxParts = 1 << 16
	maxDepth = 2
)

// What a rebuild costs, for each MB of its result.
const (
	// TimeWithProgram is the processor time with xz or zstd, and TimeWithTokens that for gzip.
	TimeWithProgram = 3 * time.Second
	TimeWithTokens  = 150 * time.Millisecond
)

// ProgramMemory stands in for Needs.Memory, in bytes, where that is not known and a program has to run.
const ProgramMemory = 300 << 20

// LeastProgramMemory is the bytes that a machine must be able to spare for a usual package, in the form Quick.
const LeastProgramMemory = ownMemoryQuick + 128<<20

// ErrProgram means that the program of a coder is missing or has failed.
var ErrProgram = errors.New("cannot compress")

// ErrTooSlow means that a rebuild or a probe has stopped making progress.
var ErrTooSlow = errors.New("the rebuild makes no progress: the machine is slow or busy")

var errTooLong = errors.New("the output is longer than it may be")

// mostFlat returns how long the flat form of a file may be.
func mostFlat(length int64) int64 { return mostGrowth*length + slack }

// create creates a file, fills it, and returns its length.
func create(path string, fill func(io.Writer) error) (int64, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	if err := fill(f); err != nil {
		return 0, err
	}
	length, err := f.Seek(0, io.SeekCurrent)
	return length, errors.Join(err, f.Close())
}

// discard removes a file that is no longer needed. If that fails, it goes when the caller clears its directory.
func discard(path string) { _ = os.Remove(path) }

// unlimited is for a bounded writer whose length is limited elsewhere.
const unlimited = 1 << 62

// bounded is a writer that fails after a number of bytes, and once ctx has ended.
type bounded struct {
	ctx  context.Context
	w    io.Writer
	left int64
	err  error // the first
}

// Write implements io.Writer.
func (b *bounded) Write(p []byte) (n int, err error) {
	switch {
	case b.err != nil:
	case b.ctx.Err() != nil:
		b.err = context.Cause(b.ctx)
	case int64(len(p)) > b.left:
		b.err = errTooLong
	default:
		n, b.err = b.w.Write(p)
		b.left -= int64(n)
	}
	return n, b.err
}

// causeOf returns the writer's own error instead of err, if it has one. A program only reports a broken pipe then.
func (b *bounded) causeOf(err error) error { return cmp.Or(b.err, err) }

// NeedsProgram reports whether the delta of a payload with this file name is probably compressed again by xz or zstd.
func NeedsProgram(file string) bool {
	return slices.Contains([]string{".deb", ".rpm", ".xz", ".txz", ".zst", ".tzst"}, path.Ext(file))
}
