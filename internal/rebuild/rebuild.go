// Package rebuild makes and applies deltas between files that may be compressed. Package payload/delta finds
// the differences; this one chooses the form in which two files have few.
//
// The caller verifies the base before, and the result after.
//
// # Format
//
// A delta is either a patch of payload/delta between the files as they are, or
//
//	"RFG1"
//	uvarint  length of the token form of the base; see package gziptokens
//	uvarint  length of the token form of the result
//	a patch of payload/delta between these two
package rebuild

import (
	"context"
	"errors"
	"io"
	"os"
)

const (
	magicTokens = "RFG1"
	// mostGrowth is how many times as long as a gzip file its token form may be. It is less than 2 for most files.
	mostGrowth = 8
)

var errTooLong = errors.New("the output is longer than it may be")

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

// bounded is a writer that fails after a number of bytes, and once ctx has ended.
type bounded struct {
	ctx  context.Context
	w    io.Writer
	left int64
}

// Write implements io.Writer.
func (b *bounded) Write(p []byte) (int, error) {
	if b.ctx.Err() != nil {
		return 0, context.Cause(b.ctx)
	}
	if int64(len(p)) > b.left {
		return 0, errTooLong
	}
	n, err := b.w.Write(p)
	b.left -= int64(n)
	return n, err
}
