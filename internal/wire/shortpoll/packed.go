package shortpoll

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/klauspost/compress/zstd"

	"redflag/api"
)

const (
	// Packed is the content type of a compressed poll.
	Packed = "application/zstd"
	// QueryScan is the query parameter of a packed poll with the digest of its dictionary, if it has one.
	QueryScan = "scan"

	// packAbove is the size in bytes up to which a poll fits one packet anyway.
	packAbove = 1200
	// window spans the largest dictionary and the largest scan, in bytes.
	window       = 512 << 10
	dictionaryID = 1
)

// Dictionary returns what the next scan of a machine has in common with this one, in a form that the agent and
// the nodes derive alike.
func Dictionary(scan *api.Inventory) []byte {
	var updates [][]byte
	for _, u := range scan.Trim().Updates {
		// Both sides must leave out the same fields, so these stay out.
		u.Vendor, u.NeedsExcluded = "", ""
		b, _ := json.Marshal(u) // it has only strings, numbers and flags
		updates = append(updates, b)
	}
	slices.SortFunc(updates, bytes.Compare)
	return bytes.Join(updates, []byte(","))
}

// Digest names a dictionary.
func Digest(dictionary []byte) string {
	sum := sha256.Sum256(dictionary)
	return hex.EncodeToString(sum[:8])
}

// pack compresses a poll. It keeps no encoder, which would take megabytes for one use a day.
func pack(poll, dictionary []byte) ([]byte, error) {
	options := []zstd.EOption{zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(window), zstd.WithLowerEncoderMem(true)}
	if len(dictionary) > 0 {
		options = append(options, zstd.WithEncoderDictRaw(dictionaryID, dictionary))
	}
	enc, err := zstd.NewWriter(nil, options...)
	if err != nil {
		return nil, fmt.Errorf("compress poll: %w", err)
	}
	return enc.EncodeAll(poll, nil), nil
}

// Unpack returns the JSON of a packed poll, which must not be larger than limit bytes.
func Unpack(packed, dictionary []byte, limit int) ([]byte, error) {
	options := []zstd.DOption{zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(uint64(max(limit, window))), zstd.WithDecoderLowmem(true)}
	if len(dictionary) > 0 {
		options = append(options, zstd.WithDecoderDictRaw(dictionaryID, dictionary))
	}
	dec, err := zstd.NewReader(nil, options...)
	if err != nil {
		return nil, fmt.Errorf("decompress poll: %w", err)
	}
	defer dec.Close()
	poll, err := dec.DecodeAll(packed, nil)
	if err != nil || len(poll) > limit {
		return nil, api.Errorf(api.CodeInvalid, "the poll cannot be unpacked, or has more than %d bytes", limit)
	}
	return poll, nil
}
