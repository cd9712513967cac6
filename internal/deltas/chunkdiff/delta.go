package chunkdiff

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"
)

// A delta is magic and a gzip stream. The stream has the SHA-256 of the file, and then a signed varint n for each chunk:
// either the number of a chunk of the base or, if n is negative, followed by -n new bytes.
const magic = "RFC\x01"

var errDelta = errors.New("the delta does not fit the base")

var compressors = sync.Pool{New: func() any { return gzip.NewWriter(nil) }}

// IsDelta tells a delta from a file of text.
func IsDelta(b []byte) bool { return bytes.HasPrefix(b, []byte(magic)) }

// Make returns the delta that leads from the base with this summary to file.
func Make(summary string, file []byte) ([]byte, error) {
	bits, numbers, err := parseSummary(summary)
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256(file)
	stream := sum[:]
	for _, chunk := range cut(file, bits) {
		if n, ok := numbers[hashOf(chunk)]; ok {
			stream = binary.AppendVarint(stream, int64(n))
			continue
		}
		stream = binary.AppendVarint(stream, -int64(len(chunk)))
		stream = append(stream, chunk...)
	}
	w := compressors.Get().(*gzip.Writer) //nolint:forcetypeassert // New makes no other
	defer compressors.Put(w)
	delta := bytes.NewBufferString(magic)
	w.Reset(delta)
	_, err = w.Write(stream)
	err = errors.Join(err, w.Close())
	return delta.Bytes(), err
}

// Apply returns the file that a delta leads to, or an error if it has more than limit bytes.
func (b Base) Apply(delta []byte, limit int64) ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(bytes.TrimPrefix(delta, []byte(magic))))
	if err != nil {
		return nil, fmt.Errorf("read delta: %w", err)
	}
	stream, err := io.ReadAll(io.LimitReader(r, sha256.Size+2*limit)) // the varints take less room than the chunks
	if err != nil {
		return nil, fmt.Errorf("read delta: %w", err)
	}
	return b.assemble(bytes.NewBuffer(stream), limit)
}

func (b Base) assemble(stream *bytes.Buffer, limit int64) ([]byte, error) {
	want := stream.Next(sha256.Size)
	var file []byte
	for stream.Len() > 0 {
		n, err := binary.ReadVarint(stream)
		switch {
		case err != nil, n >= int64(len(b.chunks)), n < -int64(stream.Len()):
			return nil, errDelta
		case n < 0:
			file = append(file, stream.Next(int(-n))...)
		default:
			file = append(file, b.chunks[n]...)
		}
		if int64(len(file)) > limit {
			return nil, fmt.Errorf("the delta leads to more than %d bytes", limit)
		}
	}
	if sum := sha256.Sum256(file); !bytes.Equal(sum[:], want) {
		return nil, errDelta
	}
	return file, nil
}
