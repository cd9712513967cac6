package bounded

import (
	"bufio"
	"compress/bzip2"
	"compress/gzip"
	"io"
	"strings"

	"github.com/klauspost/compress/zstd"
	"github.com/ulikunitz/xz"
)

// maxWindow bounds the memory that xz and zstd may use, in bytes.
const maxWindow = 128 << 20

// Unpack returns the plain text of a file, whose first bytes say how it is
// compressed: with gzip, xz, bzip2, zstd, zchunk or not at all. It does not limit the length of the text. The
// caller must call done afterwards.
func Unpack(r io.Reader) (plain io.Reader, done func(), err error) {
	in := bufio.NewReader(r)
	head, err := in.Peek(4)
	if err != nil {
		return nil, nil, err
	}
	done = func() {}
	switch {
	case strings.HasPrefix(string(head), "\x1f\x8b"):
		plain, err = gzip.NewReader(in)
	case string(head) == "\xfd7zX":
		plain, err = xz.ReaderConfig{DictCap: maxWindow}.NewReader(in)
	case strings.HasPrefix(string(head), "BZh"):
		plain = bzip2.NewReader(in)
	case string(head) == "\x28\xb5\x2f\xfd":
		return unzstd(in)
	case strings.HasPrefix(magicZchunk, string(head)):
		options, err := zchunkOptionsOf(in)
		if err != nil {
			return nil, nil, err
		}
		return unzstd(in, options...)
	default:
		plain = in
	}
	return plain, done, err
}

func unzstd(r io.Reader, options ...zstd.DOption) (plain io.Reader, done func(), err error) {
	z, err := zstd.NewReader(r, append(options, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))...)
	if err != nil {
		return nil, nil, err
	}
	return z, z.Close, nil
}
