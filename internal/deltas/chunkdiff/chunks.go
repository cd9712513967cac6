// Package chunkdiff sends a small file as a delta against a base that only the receiver has. Both sides cut their files
// into chunks at places that depend on the content. The receiver lists the hashes of its chunks, and the sender answers with
// the others. So a node needs no history of the signed metadata, however far a machine is behind.
//
// It must never decide whether a file can be trusted: the result is the sender's claim.
package chunkdiff

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"slices"
)

// Param is the query parameter that carries the summary of a base.
const Param = "have"

// A summary is one byte for the size of chunks, followed by the hash of each chunk, in base64.
const (
	// Chunks have about 1<<bits bytes.
	minBits = 9
	maxBits = 24
	// maxChunks keeps a summary within 3 kB.
	maxChunks = 384
	// hashSize is short, because Apply notices a collision.
	hashSize = 6
)

var errSummary = errors.New("the summary of the base is malformed")

type chunkHash [hashSize]byte

func hashOf(chunk []byte) chunkHash {
	sum := sha256.Sum256(chunk)
	return chunkHash(sum[:hashSize])
}

// gear has a random number for each byte. If two sides differ in it or in cut, their deltas save nothing.
var gear = func() (table [256]uint64) {
	for i := range table {
		sum := sha256.Sum256([]byte{byte(i)})
		table[i] = binary.BigEndian.Uint64(sum[:])
	}
	return table
}()

// cut ends a chunk wherever the gear hash of the last 64 bytes begins with so many zero bits.
func cut(file []byte, bits byte) (chunks [][]byte) {
	least := 1 << bits / 4
	var hash uint64
	start := 0
	for i, b := range file {
		hash = hash<<1 + gear[b]
		boundary := hash>>(64-bits) == 0 && i-start >= least
		if boundary || i == len(file)-1 {
			chunks = append(chunks, file[start:i+1])
			start = i + 1
		}
	}
	return chunks
}

// Base is the receiver's earlier version of a file.
type Base struct {
	bits   byte
	chunks [][]byte
}

// NewBase cuts a file into the smallest chunks that fit into a summary. A delta against an empty file is only compressed.
func NewBase(file []byte) Base {
	for bits := byte(minBits); bits <= maxBits; bits++ {
		if chunks := cut(file, bits); len(chunks) <= maxChunks {
			return Base{bits: bits, chunks: chunks}
		}
	}
	return Base{bits: maxBits}
}

// Summary describes the base for Make. It needs no escaping in a URL.
func (b Base) Summary() string {
	out := []byte{b.bits}
	for _, chunk := range b.chunks {
		hash := hashOf(chunk)
		out = append(out, hash[:]...)
	}
	return base64.RawURLEncoding.EncodeToString(out)
}

// parseSummary returns the size of a base's chunks, and the number of each chunk by its hash.
func parseSummary(summary string) (bits byte, numbers map[chunkHash]int, err error) {
	if len(summary) > base64.RawURLEncoding.EncodedLen(1+maxChunks*hashSize) {
		return 0, nil, errSummary
	}
	raw, err := base64.RawURLEncoding.DecodeString(summary)
	if err != nil || len(raw)%hashSize != 1 {
		return 0, nil, errSummary
	}
	bits = raw[0]
	if bits < minBits || bits > maxBits {
		return 0, nil, errSummary
	}
	numbers = map[chunkHash]int{}
	for i, hash := range slices.Collect(slices.Chunk(raw[1:], hashSize)) {
		numbers[chunkHash(hash)] = i
	}
	return bits, numbers, nil
}
