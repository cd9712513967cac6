package infodict

import (
	"crypto/sha1" //nolint:gosec // BEP 3 requires SHA-1
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"sync"

	"github.com/anacrolix/torrent/metainfo"
)

// Torrent is what a peer has to know to fetch a payload.
type Torrent struct {
	InfoHash    string // lower-case hex
	PieceLength int64  // bytes
	Length      int64  // bytes
	Info        []byte // bencoded info dictionary
	// Checksums has the Checksum of each block, if Make has read the payload. They spare the first seed another hash of
	// each piece, and never travel to a peer.
	Checksums []uint32 `json:",omitempty"`
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Checksum returns the CRC-32C of a block. It detects damage on disk, but no forgery.
func Checksum(block []byte) uint32 { return crc32.Checksum(block, castagnoli) }

// AppendChecksums appends the Checksum of each block of data to sums.
func AppendChecksums(sums []uint32, data []byte) []uint32 {
	for block := range slices.Chunk(data, BlockSize) {
		sums = append(sums, Checksum(block))
	}
	return sums
}

// Make reads a payload of exactly length bytes and returns its torrent. It keeps
// less than a megabyte of it in memory. The same bytes always give the same info hash.
func Make(r io.Reader, length int64) (Torrent, error) {
	pieceLength := PieceLengthFor(length)
	if err := Check(length, pieceLength); err != nil {
		return Torrent{}, fmt.Errorf("make torrent: %w", err)
	}
	hashes, checksums, read, err := hashPieces(io.LimitReader(r, length+1), pieceLength)
	if err != nil {
		return Torrent{}, fmt.Errorf("make torrent: %w", err)
	}
	if read != length {
		return Torrent{}, fmt.Errorf("make torrent: %w: the payload does not have %d bytes", ErrInvalid, length)
	}
	info := Layout{Length: length, PieceLength: pieceLength, Hashes: hashes}.Encode()
	return Torrent{
		InfoHash:    metainfo.HashBytes(info).HexString(),
		PieceLength: pieceLength,
		Length:      length,
		Info:        info,
		Checksums:   checksums,
	}, nil
}

// Verify checks that the fields of a torrent belong together, and returns its
// info hash.
func (t Torrent) Verify() (metainfo.Hash, error) {
	hash, err := ParseHash(t.InfoHash)
	if err != nil {
		return hash, err
	}
	l, err := Parse(t.Info)
	if err != nil {
		return hash, err
	}
	if metainfo.HashBytes(t.Info) != hash {
		return hash, fmt.Errorf("%w: %w", ErrInvalid, ErrWrongHash)
	}
	if l.Length != t.Length || l.PieceLength != t.PieceLength {
		return hash, ErrMismatch
	}
	return hash, nil
}

// hashPieces returns the hashes of the pieces of r, the checksums of their blocks, and the number of bytes that it has read.
// It hashes on a second core, because readers are busy themselves: they compute the SHA-256, or write a file.
func hashPieces(r io.Reader, pieceLength int64) (hashes []byte, checksums []uint32, read int64, err error) {
	const buffers = 4
	empty, filled := make(chan []byte, buffers), make(chan []byte, buffers)
	for range buffers {
		empty <- make([]byte, MinPieceLength) // each piece is a multiple of that
	}
	var hashing sync.WaitGroup
	hashing.Go(func() {
		sum := sha1.New() //nolint:gosec // BEP 3 requires SHA-1
		inPiece := int64(0)
		for b := range filled {
			sum.Write(b)
			checksums = AppendChecksums(checksums, b)
			inPiece += int64(len(b))
			if inPiece == pieceLength {
				hashes = sum.Sum(hashes)
				sum.Reset()
				inPiece = 0
			}
			empty <- b
		}
		if inPiece > 0 {
			hashes = sum.Sum(hashes)
		}
	})
	for err == nil {
		var b []byte
		b, err = fill(<-empty, r)
		read += int64(len(b))
		filled <- b
	}
	close(filled)
	hashing.Wait()
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return hashes, checksums, read, err
}

// fill reads until b is full or r fails. Unlike io.ReadFull, it keeps the end of the data apart from a reader's own
// io.ErrUnexpectedEOF, which means a broken connection.
func fill(b []byte, r io.Reader) (filled []byte, err error) {
	n := 0
	for n < len(b) && err == nil {
		var got int
		got, err = r.Read(b[n:])
		n += got
	}
	return b[:n], err
}
