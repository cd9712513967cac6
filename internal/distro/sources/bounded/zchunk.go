package bounded

import (
	"bufio"
	"bytes"
	"errors"
	"io"

	"github.com/klauspost/compress/zstd"
)

const (
	magicZchunk = "\x00ZCK1"
	// maxZchunkHeader and maxDictionary are in bytes. Fedora's lists have about a megabyte and 100 kB.
	maxZchunkHeader = 64 << 20
	maxDictionary   = 8 << 20

	// Flags of the header.
	zchunkStreams, zchunkOptions, zchunkPlainSums = 1, 2, 4
	zchunkZstd                                    = 2
)

var errZchunk = errors.New("not a zchunk file with zstd, or a damaged one")

// zchunkReader reads the header of a zchunk file. It keeps its first error, and reads zeros after it.
type zchunkReader struct {
	in   *bufio.Reader
	read int
	err  error
}

// number reads 7 bits from each byte, the lowest first. The last byte has its top bit set.
func (z *zchunkReader) number() (n int) {
	for shift := 0; z.err == nil && shift < 28; shift += 7 {
		var b byte
		b, z.err = z.in.ReadByte()
		if z.read, n = z.read+1, n|int(b&0x7f)<<shift; b&0x80 != 0 {
			return n
		}
	}
	z.err = errZchunk
	return 0
}

// sumSize reads a kind of checksum, and returns its length.
func (z *zchunkReader) sumSize() int {
	sizes := []int{20, 32, 64, 16} // SHA-1, SHA-256, SHA-512, and the beginning of SHA-512
	if kind := z.number(); kind < len(sizes) {
		return sizes[kind]
	}
	z.err = errZchunk
	return 0
}

func (z *zchunkReader) skip(n int) {
	if z.err == nil {
		_, z.err = z.in.Discard(n)
		z.read += n
	}
}

// zchunkOptionsOf reads a zchunk file up to its chunks. These are frames of zstd, for which it returns the options.
func zchunkOptionsOf(in *bufio.Reader) ([]zstd.DOption, error) {
	z := &zchunkReader{in: in}
	z.skip(len(magicZchunk))
	sum, length := z.sumSize(), z.number()
	z.skip(sum)
	end := z.read + length
	z.skip(sum)
	flags, compression := z.number(), z.number()
	if flags&zchunkOptions != 0 {
		for left := z.number(); left > 0 && z.err == nil && z.read < min(end, maxZchunkHeader); left-- {
			z.number()
			z.skip(z.number())
		}
	}
	z.number() // the length of the index
	sum = z.sumSize()
	z.number() // the number of chunks, of which the dictionary is the first
	if flags&zchunkStreams != 0 {
		z.number()
	}
	if z.skip(sum); flags&zchunkPlainSums != 0 {
		z.skip(sum)
	}
	packed := z.number()
	z.skip(end - z.read)
	if z.err != nil || compression != zchunkZstd || length > maxZchunkHeader || packed > maxDictionary {
		return nil, errZchunk
	}
	if packed == 0 {
		return nil, nil
	}
	plain, done, err := unzstd(io.LimitReader(in, int64(packed)))
	if err != nil {
		return nil, err
	}
	defer done()
	dictionary, err := io.ReadAll(Reader(plain, "the dictionary", maxDictionary))
	if bytes.HasPrefix(dictionary, []byte("\x37\xa4\x30\xec")) { // one that zstd has trained
		return []zstd.DOption{zstd.WithDecoderDicts(dictionary)}, err
	}
	return []zstd.DOption{zstd.WithDecoderDictRaw(0, dictionary)}, err
}
