package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	"redflag/internal/distro/rpmfile"
)

// The names of the compressor and of its options follow each other in the header. Both pairs have the same length,
// so no other value moves.
const (
	withGzip = "gzip\x009\x00"
	withXZ   = "xz\x002T1\x00"
)

// compressRPM replaces the archive of an unsigned RPM package, and the values that describe it in both headers.
func compressRPM(ctx context.Context, file []byte) ([]byte, error) {
	const magicSize = 8 // of a header, before its text
	in := bytes.NewReader(file)
	parsed, err := rpmfile.Read(in)
	if err != nil {
		return nil, err
	}
	end := len(file) - in.Len()
	start := end - len(parsed.Text) - magicSize
	signatures, header, stored := file[:start], file[start:end], file[end:]

	archive, err := gzip.NewReader(in)
	if err != nil {
		return nil, errLayout
	}
	packed, err := xz(ctx, archive)
	if err != nil {
		return nil, err
	}

	oldDigest := digest(header)
	err = errors.Join(
		nameXZ(header),
		replace(header, digest(stored), digest(packed)),
		replace(signatures, number(len(header)+len(stored)), number(len(header)+len(packed))),
	)
	if err != nil {
		return nil, err
	}
	if err := replace(signatures, oldDigest, digest(header)); err != nil {
		return nil, err
	}
	return append(file[:end], packed...), nil
}

// nameXZ changes the compressor in a header. The value of its options then begins earlier.
func nameXZ(header []byte) error {
	const typeString = 6
	// An entry has a tag, a type, and the offset of its value.
	_, offset, ok := bytes.Cut(header, append(number(int(rpmfile.PayloadFlags)), number(typeString)...))
	if !ok {
		return errLayout
	}
	copy(offset, number(int(binary.BigEndian.Uint32(offset))-len("gzip")+len("xz")))
	return replace(header, []byte(withGzip), []byte(withXZ))
}

// replace overwrites the only occurrence of old with a value of the same length.
func replace(in, old, fresh []byte) error {
	if bytes.Count(in, old) != 1 {
		return errLayout
	}
	copy(in[bytes.Index(in, old):], fresh)
	return nil
}

func digest(b []byte) []byte { return fmt.Appendf(nil, "%x", sha256.Sum256(b)) }

func number(n int) []byte { return binary.BigEndian.AppendUint32(nil, uint32(n)) }
