package boot

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"strconv"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
)

// An initramfs is a row of cpio archives. The first ones, with microcode or modules, are plain. The last one is
// usually compressed.

const (
	maxUnpacked = 4 << 30   // bytes that are read of an initramfs
	maxWindow   = 128 << 20 // bytes of zstd's memory
)

// ending is what the end of an initramfs tells.
type ending int

const (
	endsUnknown ending = iota
	endsWhole
	endsEarly
)

// endingOf reads an initramfs up to the end of its compressed archive.
func endingOf(file io.Reader) ending {
	r := bufio.NewReader(io.LimitReader(file, maxUnpacked))
	for {
		skipPadding(r)
		magic, _ := r.Peek(6) // a shorter rest is of no known kind
		switch {
		case bytes.HasPrefix(magic, []byte("07070")):
			if err := skipArchive(r); err != nil {
				return endingAfter(err)
			}
		case bytes.HasPrefix(magic, []byte("\x1f\x8b")):
			return endingAfter(skipGzip(r))
		case bytes.HasPrefix(magic, []byte("\x28\xb5\x2f\xfd")):
			return endingAfter(skipZstd(r))
		case bytes.HasPrefix(magic, []byte("\xfd7zXZ")):
			return endingAfter(skipXz(r))
		default:
			return endsUnknown
		}
	}
}

// endingAfter judges the error of a reader. Linux may accept what the reader does not, so only a missing end counts.
func endingAfter(err error) ending {
	switch {
	case err == nil:
		return endsWhole
	case errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF):
		return endsEarly
	}
	return endsUnknown
}

func skipPadding(r *bufio.Reader) {
	for {
		next, err := r.Peek(1)
		if err != nil || next[0] != 0 {
			return
		}
		_, _ = r.Discard(1) // the byte is in the buffer
	}
}

// skipArchive reads a plain archive in the format "newc", up to its trailer.
func skipArchive(r *bufio.Reader) error {
	const header, fileSizeAt, nameSizeAt, trailer = 110, 54, 94, "TRAILER!!!\x00"
	padded := func(n uint64) int64 { return int64(n+3) &^ 3 }
	for {
		start, err := r.Peek(header + len(trailer))
		if err != nil {
			return err
		}
		isLast := string(start[header:]) == trailer
		fileSize, fileErr := strconv.ParseUint(string(start[fileSizeAt:fileSizeAt+8]), 16, 32)
		nameSize, nameErr := strconv.ParseUint(string(start[nameSizeAt:nameSizeAt+8]), 16, 32)
		if err := errors.Join(fileErr, nameErr); err != nil {
			return err
		}
		if _, err := io.CopyN(io.Discard, r, padded(header+nameSize)+padded(fileSize)); err != nil || isLast {
			return err
		}
	}
}

func skipGzip(r io.Reader) error {
	unpacked, err := gzip.NewReader(r)
	if err != nil {
		return err
	}
	unpacked.Multistream(false)
	return skipAll(unpacked)
}

// skipZstd appends padding, which the decoder tells from another frame only if there are four bytes of it.
func skipZstd(r io.Reader) error {
	padded := io.MultiReader(r, bytes.NewReader(make([]byte, 4)))
	unpacked, err := zstd.NewReader(padded, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
	if err != nil {
		return err
	}
	defer unpacked.Close()
	switch err := skipAll(unpacked); {
	case errors.Is(err, zstd.ErrMagicMismatch):
		return nil
	case errors.Is(err, zstd.ErrCRCMismatch): // the padding has taken the place of the checksum
		return io.ErrUnexpectedEOF
	default:
		return err
	}
}

func skipAll(r io.Reader) error {
	_, err := io.Copy(io.Discard, io.LimitReader(r, maxUnpacked))
	return err
}

// skipXz only looks for the stream's footer: to unpack it would take minutes on a small machine.
func skipXz(r *bufio.Reader) error {
	const footerSize, alignment = 12, 4 // bytes
	for {
		footer, err := r.Peek(footerSize)
		if err != nil {
			return err
		}
		if string(footer[10:]) == "YZ" && binary.LittleEndian.Uint32(footer) == crc32.ChecksumIEEE(footer[4:10]) {
			return nil
		}
		_, _ = r.Discard(alignment) // the bytes are in the buffer
	}
}
