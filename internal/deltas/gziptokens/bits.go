package gziptokens

import (
	"fmt"
	"io"
)

const bufferSize = 32 << 10

// bitReader reads bits, the lowest of each byte first. After an error it returns zeros.
type bitReader struct {
	src    io.Reader
	buffer []byte
	unread []byte // of buffer
	ended  bool   // src has no more

	bits  uint64
	count int // of bits
	err   error
}

// has reports whether n more bits, at most 32, can be read.
func (r *bitReader) has(n int) bool {
	for r.count < n && r.err == nil {
		for ; r.count <= 56 && len(r.unread) > 0; r.count += 8 {
			r.bits |= uint64(r.unread[0]) << r.count
			r.unread = r.unread[1:]
		}
		if r.count >= n || r.ended {
			break
		}
		got, err := io.ReadAtLeast(r.src, r.buffer, 1)
		r.unread, r.ended = r.buffer[:got], err != nil
		if err != nil && err != io.EOF { // an error that only wraps io.EOF is a failure
			r.fail(err)
		}
	}
	return r.count >= n
}

// peek returns the next n bits. Those after the end are zero.
func (r *bitReader) peek(n int) int {
	if r.count < n {
		r.has(n)
	}
	return int(r.bits & (1<<n - 1))
}

func (r *bitReader) take(n int) int {
	v := r.peek(n)
	if r.count < n {
		r.refuse("it ends too early")
		return 0
	}
	r.bits >>= n
	r.count -= n
	return v
}

// padding returns the number of bits up to the next whole byte.
func (r *bitReader) padding() int { return r.count & 7 }

func (r *bitReader) refuse(reason string) { r.fail(fmt.Errorf("%w: %s", ErrFormat, reason)) }

func (r *bitReader) fail(err error) {
	if r.err == nil {
		r.err, r.bits, r.count = err, 0, 0
	}
}

// bitWriter writes bits, the lowest of each byte first. After an error it writes nothing.
type bitWriter struct {
	dst    io.Writer
	buffer []byte

	bits  uint64
	count int // of bits, fewer than 8
	err   error
}

// put writes v, which must fit n bits.
func (w *bitWriter) put(v, n int) {
	w.bits |= uint64(v) << w.count
	for w.count += n; w.count >= 8; w.count -= 8 {
		w.buffer = append(w.buffer, byte(w.bits))
		w.bits >>= 8
	}
	if len(w.buffer) >= bufferSize {
		w.flush()
	}
}

// padding returns the number of bits up to the next whole byte.
func (w *bitWriter) padding() int { return -w.count & 7 }

// flush writes the whole bytes.
func (w *bitWriter) flush() {
	if w.err == nil && len(w.buffer) > 0 {
		_, w.err = w.dst.Write(w.buffer)
	}
	w.buffer = w.buffer[:0]
}
