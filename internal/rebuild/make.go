package rebuild

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"os"

	"redflag/internal/gziptokens"
	"redflag/payload/delta"
)

// Make creates the file path, a delta from the file base to the file result. level is a level of zstd. It uses
// files whose names begin with path while it works.
//
// The token form is used only if the plain delta is more than a tenth of the result, and it halves that. It takes
// more time and space, and an agent that does not know it downloads the delta in vain.
func Make(ctx context.Context, path, base, result string, level int) error {
	plain, err := create(path, func(w io.Writer) error { return delta.MakeFiles(w, base, result, level) })
	if err != nil {
		return err
	}
	if st, err := os.Stat(result); err != nil || plain <= st.Size()/10 {
		return err
	}
	other := path + ".tokens"
	defer discard(other)
	tokens, err := create(other, func(w io.Writer) error { return makeOfTokens(ctx, w, other, base, result, level) })
	switch {
	case errors.Is(err, gziptokens.ErrFormat), errors.Is(err, errTooLong):
		return nil
	case err != nil || tokens > plain/2:
		return err
	}
	return os.Rename(other, path)
}

func makeOfTokens(ctx context.Context, w io.Writer, scratch, base, result string, level int) error {
	from, to := scratch+".base", scratch+".result"
	defer discard(from)
	defer discard(to)
	fromLength, err := createTokens(ctx, from, base)
	if err != nil {
		return err
	}
	toLength, err := createTokens(ctx, to, result)
	if err != nil {
		return err
	}
	head := binary.AppendUvarint([]byte(magicTokens), uint64(fromLength))
	if _, err := w.Write(binary.AppendUvarint(head, uint64(toLength))); err != nil {
		return err
	}
	return delta.MakeFiles(w, from, to, level)
}

// createTokens creates the file path with the token form of the file gz, and returns its length.
func createTokens(ctx context.Context, path, gz string) (int64, error) {
	src, err := os.Open(gz)
	if err != nil {
		return 0, err
	}
	defer src.Close()
	st, err := src.Stat()
	if err != nil {
		return 0, err
	}
	return create(path, func(w io.Writer) error {
		return gziptokens.Encode(&bounded{ctx: ctx, w: w, left: mostGrowth * st.Size()}, src)
	})
}
