package compact

import (
	"bytes"
	"io"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/tier"
)

func noise(n int) []byte {
	b := make([]byte, n)
	rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

func encode(tb testing.TB, old, fresh []byte, matches ...Match) []byte {
	tb.Helper()
	var b bytes.Buffer
	require.NoError(tb, Encode(&b, old, fresh, slices.Values(matches)))
	return b.Bytes()
}

func decode(dst io.Writer, old []byte, length int, patch []byte) error {
	return Decode(dst, io.NewSectionReader(bytes.NewReader(old), 0, int64(len(old))), int64(length), bytes.NewReader(patch))
}

// arm64Head makes what follows it count as arm64 code.
var arm64Head = []byte("\x7fELF\x02\x01\x01...........\xb7\x00")

// FuzzDecode adds the right checksums, so that the fuzzer reaches the decoder.
func FuzzDecode(f *testing.F) {
	old := slices.Concat(noise(300), arm64Head, noise(300))
	fresh := slices.Concat(old, []byte("some text"), old[:50], noise(400))
	for i := 0; i < len(old); i += 23 {
		fresh[i]++
	}
	f.Add(encode(f, old, fresh, Match{0, len(old), 9}, Match{0, 50, 400})[frameHead:])
	f.Fuzz(func(t *testing.T, content []byte) {
		var patch, got bytes.Buffer
		w := &frameWriter{dst: &patch}
		w.Write(content)
		w.flush()
		if err := decode(&got, old, len(fresh), patch.Bytes()); err != nil {
			require.ErrorIs(t, err, ErrFormat)
			require.LessOrEqual(t, got.Len(), len(fresh))
			return
		}
		require.Equal(t, len(fresh), got.Len())
	})
}

// FuzzChanges codes any two versions as one match, however little they have in common.
func FuzzChanges(f *testing.F) {
	f.Add(noise(700), noise(800)[3:])
	f.Add(slices.Concat(arm64Head, noise(701)), slices.Concat(arm64Head, noise(600), noise(150)))
	f.Fuzz(func(t *testing.T, old, fresh []byte) {
		take := min(len(old), len(fresh))
		var got bytes.Buffer
		require.NoError(t, decode(&got, old, len(fresh), encode(t, old, fresh, Match{0, take, len(fresh) - take})))
		require.True(t, bytes.Equal(fresh, got.Bytes()))
	})
}

func TestStepsStayWithinTheVersions(t *testing.T) {
	old := noise(1000)
	patch := encode(t, old, old, Match{0, 1000, 0})
	require.ErrorContains(t, decode(io.Discard, old[:999], 1000, patch), "out of range")
	require.ErrorContains(t, decode(io.Discard, old, 999, patch), "out of range")
	require.ErrorContains(t, decode(io.Discard, old, 1001, patch), "ends early")
}

func TestEncodeStopsWhenTheWriterFails(t *testing.T) {
	old := make([]byte, 4<<20)
	r, w := io.Pipe()
	require.NoError(t, r.Close())
	err := Encode(w, old, old, func(yield func(Match) bool) {
		require.False(t, yield(Match{0, 2 << 20, 0}))
	})
	require.ErrorIs(t, err, io.ErrClosedPipe)
}

// The patch fills every table, has two sections, and uses zstd. Garbage counts too.
func TestDecodeUsesBoundedMemory(t *testing.T) {
	tier.CI(t, "codes half a million steps")
	tier.Computes(t)
	old := noise(1)
	const steps, bulk = maxSteps + 10, 20 << 20
	fresh := slices.Concat(bytes.Repeat(old, steps), make([]byte, bulk))
	matches := slices.Repeat([]Match{{0, 1, 0}}, steps)
	patch := encode(t, old, fresh, append(matches, Match{0, 0, bulk})...)

	got := bytes.NewBuffer(make([]byte, 0, len(fresh)))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	require.NoError(t, decode(got, old, len(fresh), patch))
	runtime.ReadMemStats(&after)
	require.True(t, bytes.Equal(fresh, got.Bytes()))
	if !tier.Race { // with the race detector, slices.Grow allocates twice
		require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(49<<20))
	}
}
