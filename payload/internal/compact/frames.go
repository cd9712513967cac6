package compact

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
)

const (
	// frameHead is the size of the length and the checksum of a frame.
	frameHead = 6
	// maxFrame is the largest content of a frame, in bytes.
	maxFrame = 32 << 10
)

// frameWriter cuts a stream into frames. It keeps its first error.
type frameWriter struct {
	dst     io.Writer
	content []byte
	sum     uint32
	err     error
}

func (w *frameWriter) put(b byte) {
	if len(w.content) == maxFrame {
		w.flush()
	}
	w.content = append(w.content, b)
}

func (w *frameWriter) Write(p []byte) (int, error) {
	for _, b := range p {
		w.put(b)
	}
	return len(p), w.err
}

func (w *frameWriter) flush() {
	w.sum = crc32.Update(w.sum, crc32.IEEETable, w.content)
	head := binary.LittleEndian.AppendUint16(nil, uint16(len(w.content)))
	w.send(binary.LittleEndian.AppendUint32(head, w.sum))
	w.send(w.content)
	w.content = w.content[:0]
}

func (w *frameWriter) send(p []byte) {
	if w.err == nil {
		_, w.err = w.dst.Write(p)
	}
}

// frameReader returns the content of frames whose checksum is right. It keeps its
// first error.
type frameReader struct {
	src    io.Reader
	buffer [frameHead + maxFrame]byte
	unread []byte
	sum    uint32
	err    error
}

// get returns the next byte, or 0 after an error.
func (r *frameReader) get() byte {
	if !r.fill() {
		return 0
	}
	b := r.unread[0]
	r.unread = r.unread[1:]
	return b
}

func (r *frameReader) Read(p []byte) (int, error) {
	if !r.fill() {
		return 0, r.err
	}
	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}

// fill reads a frame if necessary, and reports whether there are unread bytes.
func (r *frameReader) fill() bool {
	if len(r.unread) == 0 && r.err == nil {
		if err := r.readFrame(); err != nil {
			r.err = fmt.Errorf("%w: %w", ErrFormat, err)
		}
	}
	return r.err == nil
}

func (r *frameReader) readFrame() error {
	head := r.buffer[:frameHead]
	if err := r.readFull(head); err != nil {
		return err
	}
	length := binary.LittleEndian.Uint16(head)
	if length == 0 || length > maxFrame {
		return fmt.Errorf("a frame has %d bytes", length)
	}
	content := r.buffer[frameHead:][:length]
	if err := r.readFull(content); err != nil {
		return err
	}
	r.sum = crc32.Update(r.sum, crc32.IEEETable, content)
	if r.sum != binary.LittleEndian.Uint32(head[2:]) {
		return errors.New("a checksum is wrong")
	}
	r.unread = content
	return nil
}

func (r *frameReader) readFull(p []byte) error {
	_, err := io.ReadFull(r.src, p)
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// end returns an error unless the stream has been read to its end.
func (r *frameReader) end() error {
	if r.err != nil {
		return r.err
	}
	_, err := io.ReadFull(r.src, r.buffer[:1])
	if len(r.unread) > 0 || !errors.Is(err, io.EOF) {
		return fmt.Errorf("%w: there is data after the end", ErrFormat)
	}
	return nil
}
