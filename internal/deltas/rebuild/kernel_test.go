package rebuild_test

import (
	"bytes"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/deltas/rebuild"
)

// The commands with which Linux builds its image.
const (
	kernelXz   = "xz -T1 --check=crc32 --x86 --lzma2=,dict=32MiB"
	kernelZstd = "zstd -22 --ultra"
)

var roomy = rebuild.Options{Version: rebuild.Version, Form: rebuild.Compact, Memory: 2 << 30}

// kernelCode returns two versions of code that shrinks to about half, so that the sample of a probe has just one whole
// block of zstd.
func kernelCode() (old, fresh []byte) {
	random := rand.New(rand.NewPCG(1, 1))
	old = make([]byte, 300_000)
	for i := range old {
		old[i] = byte(random.IntN(16))
	}
	return old, slices.Concat(old[:5000], []byte("one more line\n"), old[5000:])
}

// vmlinuz returns an image of code, which begins with zeros like a real one.
func vmlinuz(tb testing.TB, code []byte, command string) []byte {
	tb.Helper()
	plain := slices.Concat(make([]byte, 256<<10), code)
	payload := binary.LittleEndian.AppendUint32(piped(tb, plain, strings.Fields(command)...), uint32(len(plain)))
	head := make([]byte, 2*512+100)
	head[0x1f1] = 1
	copy(head[0x202:], "HdrS\x0f\x02")
	binary.LittleEndian.PutUint32(head[0x248:], 100)
	binary.LittleEndian.PutUint32(head[0x24c:], uint32(len(payload)))
	return slices.Concat(head, payload, []byte("signature"))
}

func packageOf(t *testing.T, image []byte) []byte {
	t.Helper()
	return piped(t, tarred(t, image), "xz", "-6", "-T2")
}

func asItIs(*testing.T) {}

func TestKernelIsOpenedIfMemorySuffices(t *testing.T) {
	rebuild.SetAvailable(t, 4000)
	old, fresh := kernelCode()
	for command, mib := range map[string]int64{kernelXz: 80, kernelZstd: 714} {
		base := vmlinuz(t, old, command)
		result := packageOf(t, vmlinuz(t, fresh, command))
		made, d := madeFrom(t, installed(base), result, roomy)
		require.Less(t, len(d), len(result)/20)
		require.NoError(t, rebuild.Check(t.Context(), made.Probes))
		require.Greater(t, made.Memory, rebuild.OwnMemory+mib<<20)
		require.LessOrEqual(t, made.Memory, made.Class)
		require.Equal(t, made.Class, rebuild.MemoryClass(made.Class+1))
		needs, err := rebuild.ReadNeeds(bytes.NewReader(d), int64(len(result)))
		require.NoError(t, err)
		require.Equal(t, made.Needs, needs)

		small := roomy
		small.Memory = made.Class - 1
		closed := probed(t, result, small, asItIs)
		require.True(t, closed.HasKernel)
		require.Zero(t, closed.Class)
		require.Less(t, closed.Memory, made.Memory)

		released := roomy
		released.Version = rebuild.VersionProbes
		require.Equal(t, rebuild.VersionFirst, probed(t, result, released, asItIs).Version)

		t.Run("no program for the base", func(t *testing.T) {
			noPrograms(t)
			err := rebuild.Apply(t.Context(), io.Discard, installed(base), int64(len(result)), bytes.NewReader(d), filepath.Join(t.TempDir(), "scratch"))
			require.ErrorIs(t, err, rebuild.ErrProgram, "the delta is not to blame")
		})
	}
}

func TestMachineKnowsBeforehandWhetherItRebuildsAKernel(t *testing.T) {
	rebuild.SetAvailable(t, 4000)
	code, _ := kernelCode()
	result := packageOf(t, vmlinuz(t, code, kernelZstd))
	other := func(t *testing.T) { t.Helper(); replace(t, "zstd", "--zstd=minMatch=5") }
	small := func(t *testing.T) { t.Helper(); rebuild.SetAvailable(t, 500) }
	for name, node := range map[string]func(*testing.T){"same zstd": asItIs, "other zstd": other, "small node": small} {
		t.Run(name, func(t *testing.T) {
			made := probed(t, result, roomy, node)
			require.NotZero(t, made.Class)
			require.NoError(t, rebuild.Check(t.Context(), made.Probes))
			other(t)
			require.ErrorIs(t, rebuild.Check(t.Context(), made.Probes), rebuild.ErrOtherBytes)
			small(t)
			require.ErrorIs(t, rebuild.Check(t.Context(), made.Probes), rebuild.ErrMemory)
		})
	}
	require.Zero(t, probed(t, result, roomy, noPrograms).Class)
}

func TestDamagedKernelStaysClosed(t *testing.T) {
	code, _ := kernelCode()
	good := vmlinuz(t, code, kernelXz)
	trailer := len(good) - len("signature") - 4
	for name, at := range map[string]int{"offset": 0x24b, "size": 0x24f, "data": trailer - 99, "shorter": trailer, "longer": trailer + 1, "huge": trailer + 3} {
		image := slices.Clone(good)
		image[at] ^= 0x80
		made, _ := madeFrom(t, installed(image), packageOf(t, image), roomy)
		require.Zero(t, made.Class, name)
	}
}

// The compressor of this test never ends by itself.
func TestRebuildStopsWhenMemoryIsShort(t *testing.T) {
	old, fresh := versions(t, 50_000)
	base, result := packageOf(t, old), packageOf(t, fresh)
	d := made(t, base, result)
	sleep, err := exec.LookPath("sleep")
	require.NoError(t, err)
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "xz"), []byte("#!/bin/sh\nexec "+sleep+" 600\n"), 0o755))
	t.Setenv("PATH", dir)
	rebuild.SetAvailable(t, 20)
	_, err = applied(t.Context(), t, filepath.Join(dir, "scratch"), base, len(result), d)
	require.ErrorIs(t, err, rebuild.ErrMemory)
	require.False(t, rebuild.Wrong(err))
}

func TestCompactDeltasOfFiles(t *testing.T) {
	old, fresh := versions(t, 100_000)
	for _, pair := range [][2][]byte{{old, fresh}, {gzipped(t, old), gzipped(t, fresh)}} {
		t.Chdir(t.TempDir())
		require.NoError(t, os.WriteFile("base", pair[0], 0o600))
		require.NoError(t, os.WriteFile("result", pair[1], 0o600))
		require.NoError(t, rebuild.MakeCompactFiles(t.Context(), "delta", "base", "result"))
		d, err := os.ReadFile("delta")
		require.NoError(t, err)
		needs, err := rebuild.ReadNeeds(bytes.NewReader(d), int64(len(pair[1])))
		require.NoError(t, err)
		require.EqualValues(t, rebuild.OwnMemory, needs.Memory)
		got, err := applied(t.Context(), t, "scratch", pair[0], len(pair[1]), d)
		require.NoError(t, err)
		require.True(t, bytes.Equal(pair[1], got))
	}
}

func TestLargePackageNeedsTheMemoryOfOneBlock(t *testing.T) {
	const coder, length = "\x01", "\x80\x80\x80\x80\x01" // xz -6 with threads, and 256 MiB
	needs, err := rebuild.ReadNeeds(strings.NewReader("RFR1\x00"+length+"\x01\x00"+coder+length+"\x00RFD2"), 90<<20)
	require.NoError(t, err)
	require.LessOrEqual(t, needs.LeastMemory, int64(rebuild.OwnMemory+128<<20))
	require.EqualValues(t, rebuild.OwnMemory+334<<20, needs.Memory, "agents of 1.1.0 decide by it")
}
