package rebuild

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"

	"redflag/internal/gziptokens"
	"redflag/payload/delta"
)

// Apply applies the delta src to base, and writes the result to dst: at most length bytes. For a gzip file it
// needs a file at scratch while it works, of about twice the length of base.
func Apply(ctx context.Context, dst io.Writer, base *io.SectionReader, length int64, src io.Reader, scratch string) error {
	patch := bufio.NewReader(src)
	if magic, _ := patch.Peek(len(magicTokens)); string(magic) != magicTokens {
		return delta.Apply(dst, base, base.Size(), length, patch)
	}
	_, _ = patch.Discard(len(magicTokens))
	from, err := readLength(patch, base.Size())
	if err != nil {
		return err
	}
	to, err := readLength(patch, length)
	if err != nil {
		return err
	}
	defer discard(scratch)
	spooled, err := create(scratch, func(w io.Writer) error { return gziptokens.Encode(&bounded{ctx: ctx, w: w, left: from}, base) })
	if errors.Is(err, errTooLong) || err == nil && spooled != from {
		err = delta.ErrVersions
	}
	if err != nil {
		return fmt.Errorf("convert the base: %w", err)
	}
	tokens, err := os.Open(scratch)
	if err != nil {
		return err
	}
	defer tokens.Close()
	return pipe(
		func(w io.Writer) error { return delta.Apply(w, tokens, from, to, patch) },
		func(r io.Reader) error { return gziptokens.Decode(&bounded{ctx: ctx, w: dst, left: length}, r) },
	)
}

// readLength reads the length of a token form. of is the length of its gzip file.
func readLength(r io.ByteReader, of int64) (int64, error) {
	n, err := binary.ReadUvarint(r)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", delta.ErrFormat, err)
	}
	if n > uint64(mostGrowth*of) {
		return 0, fmt.Errorf("%w: it has %d bytes of tokens for a file of %d", delta.ErrFormat, n, of)
	}
	return int64(n), nil
}

// pipe passes what write writes to read, which must read to the end or fail. It returns when both have.
func pipe(write func(io.Writer) error, read func(io.Reader) error) error {
	r, w := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		w.CloseWithError(write(w))
	}()
	err := read(r)
	_ = r.Close()
	<-done
	return err
}
