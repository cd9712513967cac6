package gziptokens_test

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"testing"
	"testing/iotest"

	kgzip "github.com/klauspost/compress/gzip"
	"github.com/stretchr/testify/require"

	"redflag/internal/deltas/gziptokens"
	"redflag/internal/testing/tier"
)

type encoder func(tb testing.TB, content []byte) []byte

// flusher is a writer of either library.
type flusher interface {
	io.WriteCloser
	Flush() error
}

// library compresses with a flush in the middle, which leaves an empty stored block.
func library(open func(io.Writer) (flusher, error)) encoder {
	return func(tb testing.TB, content []byte) []byte {
		tb.Helper()
		var b bytes.Buffer
		w, err := open(&b)
		require.NoError(tb, err)
		_, first := w.Write(content[:len(content)/2])
		flushed := w.Flush()
		_, second := w.Write(content[len(content)/2:])
		require.NoError(tb, errors.Join(first, flushed, second, w.Close()))
		return b.Bytes()
	}
}

func standard(level int) encoder {
	return library(func(w io.Writer) (flusher, error) {
		z, err := gzip.NewWriterLevel(w, level)
		if err == nil && level%2 == 1 {
			z.Name, z.Comment, z.Extra = "app.tar", "built on Monday", []byte("AP\x02\x00\x00\x01")
		}
		return z, err
	})
}

func program(args ...string) encoder {
	return func(tb testing.TB, content []byte) []byte {
		tb.Helper()
		if err := exec.CommandContext(tb.Context(), args[0], args[1:]...).Run(); err != nil {
			tier.Missing(tb, args[0]+" is missing, or lacks this option: "+err.Error())
		}
		cmd := exec.CommandContext(tb.Context(), args[0], args[1:]...)
		cmd.Stdin = bytes.NewReader(content)
		out, err := cmd.Output()
		require.NoError(tb, err)
		return out
	}
}

func encoders() map[string]encoder {
	all := map[string]encoder{
		"gzip -1": program("gzip", "-1"), "gzip -6": program("gzip"), "gzip -9": program("gzip", "-9"),
		"gzip --rsyncable": program("gzip", "--rsyncable"),
	}
	for level := gzip.HuffmanOnly; level <= gzip.BestCompression; level++ {
		all[fmt.Sprint("Go ", level)] = standard(level)
		all[fmt.Sprint("klauspost ", level)] = library(func(w io.Writer) (flusher, error) { return kgzip.NewWriterLevel(w, level) })
	}
	return all
}

// mixture returns parts of a program, noise and runs of one byte, up to about size bytes.
func mixture(r *rand.Rand, binary []byte, size int) (content []byte) {
	for len(content) < size {
		part := make([]byte, 1+r.IntN(size))
		switch r.IntN(4) {
		case 0:
			for i := range part {
				part[i] = byte(r.Uint32())
			}
		case 1:
			part = bytes.Repeat([]byte{byte(r.Uint32())}, len(part))
		default:
			copy(part, binary[r.IntN(len(binary)):])
		}
		content = append(content, part...)
	}
	return content
}

// returnsOrRefuses checks the promise of the package, and reports whether the file has a token form.
func returnsOrRefuses(t *testing.T, file []byte) bool {
	t.Helper()
	var tokens, back bytes.Buffer
	if err := gziptokens.Encode(&tokens, iotest.HalfReader(bytes.NewReader(file))); err != nil {
		require.ErrorIs(t, err, gziptokens.ErrFormat)
		return false
	}
	require.NoError(t, gziptokens.Decode(&back, &tokens))
	require.True(t, bytes.Equal(file, back.Bytes()), "another file came back")
	return true
}

func TestEveryGzipFileComesBackByteForByte(t *testing.T) {
	self, err := os.Executable()
	require.NoError(t, err)
	binary, err := os.ReadFile(self)
	require.NoError(t, err)
	for name, compress := range encoders() {
		t.Run(name, func(t *testing.T) {
			seed := rand.Uint64()
			t.Log("seed", seed)
			r := rand.New(rand.NewPCG(seed, 0))
			var members []byte
			for _, size := range []int{0, 1, 40, 3000, 150_000} {
				file := compress(t, mixture(r, binary, size))
				require.True(t, returnsOrRefuses(t, file), size)
				members = append(members, file...)
			}
			require.True(t, returnsOrRefuses(t, members))
			require.True(t, returnsOrRefuses(t, slices.Concat(members, make([]byte, 512))))

			file := compress(t, mixture(r, binary, 1000))
			require.False(t, returnsOrRefuses(t, file[:r.IntN(len(file))]))
			for range 50 {
				damaged := slices.Clone(file)
				damaged[r.IntN(len(file))] ^= 1 << r.IntN(8)
				returnsOrRefuses(t, damaged)
			}
		})
	}
}

// A published delta names positions in the token form of its base.
func TestTheFormatStaysAsItIs(t *testing.T) {
	const header, trailer = "1f8b0800000000000003", "0102030405060708"
	file, err := hex.DecodeString(header + "4b4c4a4e042300" + trailer) // a fixed block: "abca", then 5 bytes from 3 back
	require.NoError(t, err)
	var tokens bytes.Buffer
	require.NoError(t, gziptokens.Encode(&tokens, bytes.NewReader(file)))
	require.Equal(t, header+"03"+"0361626361"+"820002"+"ff"+"00"+trailer, hex.EncodeToString(tokens.Bytes()))

	// Two members by zlib, with a dynamic block, a stored one, long matches and a long run of literals.
	file, err = os.ReadFile("testdata/blocks.gz")
	require.NoError(t, err)
	sum := sha256.New()
	require.NoError(t, gziptokens.Encode(sum, bytes.NewReader(file)))
	require.Equal(t, "5f2c8c462f687abf4b817ff443397c26a304fcc9b440b0973ae36ed605e5e96f", hex.EncodeToString(sum.Sum(nil)))
}

func TestErrorsOfReadersAndWritersAreNotThoseOfTheFormat(t *testing.T) {
	file, broken := standard(6)(t, []byte("content")), errors.New("input/output error")
	for _, at := range []int{0, 12, len(file)} {
		src := io.MultiReader(bytes.NewReader(file[:at]), iotest.ErrReader(broken))
		require.Equal(t, broken, gziptokens.Encode(io.Discard, src))
	}
	closed, dst := io.Pipe()
	require.NoError(t, closed.CloseWithError(broken))
	require.Equal(t, broken, gziptokens.Encode(dst, bytes.NewReader(file)))
}

func FuzzConvert(f *testing.F) {
	for _, level := range []int{0, 1, 6} {
		file := standard(level)(f, bytes.Repeat([]byte("some words, and then the same words once more; "), 9))
		var tokens bytes.Buffer
		require.NoError(f, gziptokens.Encode(&tokens, bytes.NewReader(file)))
		f.Add(file)
		f.Add(tokens.Bytes())
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		returnsOrRefuses(t, b)
		if err := gziptokens.Decode(io.Discard, bytes.NewReader(b)); err != nil {
			require.ErrorIs(t, err, gziptokens.ErrFormat)
		}
	})
}
