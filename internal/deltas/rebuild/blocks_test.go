package rebuild

import (
	"bytes"
	"io"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/tier"
)

// requireSameBytes checks that the jobs of a coder give what its command gives.
func requireSameBytes(t *testing.T, coder int, plain []byte) []byte {
	t.Helper()
	tier.Programs(t, "xz")
	var want, got bytes.Buffer
	require.NoError(t, coders[coder].run(t.Context(), &want, copyOf(bytes.NewReader(plain))))
	pieces, err := openPieces(t.TempDir(), 0)
	require.NoError(t, err)
	c := &compressor{src: bytes.NewReader(plain), workers: newWorkers(resources{2, 1 << 30, 1 << 30}, pieces, new(progress))}
	p := part{length: int64(len(plain)), coder: coder}
	require.NoError(t, c.copy(t.Context(), &got, part{length: p.length, parts: []part{p}}))
	require.True(t, bytes.Equal(want.Bytes(), got.Bytes()), "%s with %d bytes", coders[coder].command, len(plain))
	return got.Bytes()
}

func TestBlocksGiveTheBytesOfXzWithThreads(t *testing.T) {
	for i, c := range coders {
		if c.blocks == nil {
			continue
		}
		lengths := []int64{0, 1, 5001}
		if size := c.blocks.size(); size <= int64(tier.Size(3<<20, 24<<20, 192<<20)) {
			lengths = append(lengths, size, 2*size+1)
		}
		for _, length := range lengths {
			plain := make([]byte, length)
			copy(plain, probeText())
			requireSameBytes(t, i, plain)
		}
	}
}

func TestBlockThatGrowsIsStored(t *testing.T) {
	coder := slices.IndexFunc(coders, func(c coder) bool { return c.blocks != nil && c.blocks.check == xzSHA256 })
	if tier.Size(0, 0, 1) == 1 {
		coder = debCoder
	}
	x := coders[coder].blocks
	noise := make([]byte, x.size()+100_000)
	_, _ = io.ReadFull(rand.NewChaCha8([32]byte{}), noise)
	file := requireSameBytes(t, coder, noise)
	require.True(t, bytes.HasPrefix(file[xzHeader:], blockHeader(storedLength(x.size()), x.size(), 0, 0)))
}

func TestJobsRunAsFarAsResourcesAllow(t *testing.T) {
	job := resources{cores: 1, memory: 97, disk: 48}
	for name, tc := range map[string]struct {
		spare resources
		most  int
	}{
		"nothing to spare": {resources{4, 0, 0}, 1},
		"memory for one":   {resources{4, 128, 999}, 1},
		"memory for three": {resources{4, 300, 999}, 3},
		"disk for two":     {resources{4, 999, 100}, 2},
		"four cores":       {resources{4, 999, 999}, 4},
	} {
		w := newWorkers(tc.spare, nil, nil)
		most := 0
		for range 8 {
			w.acquire(job)
			w.running++
			most = max(most, w.running)
			w.finished <- job // acquire reads it only if it has to wait
		}
		require.Equal(t, tc.most, most, name)
	}
}
