package rebuild_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/binary"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/internal/deltas/rebuild"
	"redflag/payload/delta"
)

// versions returns two versions of a part of this program. The second has a line more near its start.
func versions(tb testing.TB, size int) (old, fresh []byte) {
	tb.Helper()
	self, err := os.Executable()
	require.NoError(tb, err)
	program, err := os.ReadFile(self)
	require.NoError(tb, err)
	old = program[len(program)/4:][:size]
	return old, slices.Concat(old[:size/50], []byte("one more line\n"), old[size/50:])
}

func gzipped(tb testing.TB, content []byte) []byte {
	tb.Helper()
	var b bytes.Buffer
	w, err := gzip.NewWriterLevel(&b, gzip.BestCompression) // as distributions do; the default differs between versions of Go
	require.NoError(tb, err)
	_, err = w.Write(content)
	require.NoError(tb, err)
	require.NoError(tb, w.Close())
	return b.Bytes()
}

func made(tb testing.TB, base, result []byte) []byte {
	tb.Helper()
	dir := tb.TempDir()
	from, to, path := filepath.Join(dir, "base"), filepath.Join(dir, "result"), filepath.Join(dir, "delta")
	require.NoError(tb, os.WriteFile(from, base, 0o600))
	require.NoError(tb, os.WriteFile(to, result, 0o600))
	require.NoError(tb, rebuild.MakeFiles(tb.Context(), path, from, to, 3))
	left, err := os.ReadDir(dir)
	require.NoError(tb, err)
	require.Len(tb, left, 3)
	d, err := os.ReadFile(path)
	require.NoError(tb, err)
	return d
}

func applied(ctx context.Context, tb testing.TB, scratch string, base []byte, length int, d []byte) ([]byte, error) {
	tb.Helper()
	var out bytes.Buffer
	err := rebuild.ApplyFile(ctx, &out, io.NewSectionReader(bytes.NewReader(base), 0, int64(len(base))), int64(length), bytes.NewReader(d), scratch, tb.TempDir())
	require.NoFileExists(tb, scratch)
	require.LessOrEqual(tb, out.Len(), length)
	return out.Bytes(), err
}

func TestGzipFilesGetSmallDeltas(t *testing.T) {
	old, fresh := versions(t, 1<<20)
	base, result := gzipped(t, old), gzipped(t, fresh)
	d := made(t, base, result)
	require.Less(t, len(d), len(result)/10)
	got, err := applied(t.Context(), t, filepath.Join(t.TempDir(), "scratch"), base, len(result), d)
	require.NoError(t, err)
	require.True(t, bytes.Equal(result, got))
}

func TestOtherDeltasAreThoseThatEveryAgentKnows(t *testing.T) {
	old, fresh := versions(t, 100_000)
	zeros := make([]byte, 1<<20)
	for name, pair := range map[string][2][]byte{
		"plain files":            {old, fresh},
		"only one is compressed": {old, gzipped(t, fresh)},
		"a damaged file":         {gzipped(t, old)[:9000], gzipped(t, fresh)},
		"nothing in common":      {gzipped(t, old[:50_000]), gzipped(t, old[50_000:])},
		"too many tokens":        {gzipped(t, zeros), gzipped(t, slices.Concat(old[:99], zeros))},
		"an unknown xz":          {piped(t, old, "xz", "-6e"), piped(t, fresh, "xz", "-6e")},
	} {
		base, result := pair[0], pair[1]
		d := made(t, base, result)
		var out bytes.Buffer
		require.NoError(t, delta.Apply(&out, bytes.NewReader(base), int64(len(base)), int64(len(result)), bytes.NewReader(d)), name)
		got, err := applied(t.Context(), t, filepath.Join(t.TempDir(), "scratch"), base, len(result), d)
		require.NoError(t, err, name)
		require.True(t, bytes.Equal(result, got), name)
	}
}

func TestWhatDoesNotFitIsRefused(t *testing.T) {
	old, fresh := versions(t, 200_000)
	base, result, scratch := gzipped(t, old), gzipped(t, fresh), filepath.Join(t.TempDir(), "scratch")
	d, ctx := made(t, base, result), t.Context()

	_, err := applied(ctx, t, scratch, gzipped(t, old[:100_000]), len(result), d)
	require.ErrorIs(t, err, delta.ErrVersions)
	_, err = applied(ctx, t, scratch, base, len(result), d[:len(d)/2])
	require.ErrorIs(t, err, delta.ErrFormat)
	_, err = applied(ctx, t, scratch, base, len(result), binary.AppendUvarint([]byte("RFR1\x00"), 1<<40))
	require.ErrorIs(t, err, delta.ErrFormat)
	_, err = applied(ctx, t, scratch, base, len(result)-1, d)
	require.ErrorContains(t, err, "longer")
	_, err = applied(ctx, t, filepath.Join(scratch, "no directory"), base, len(result), d)
	require.ErrorIs(t, err, os.ErrNotExist)

	ctx, cancel := context.WithCancel(ctx)
	cancel()
	_, err = applied(ctx, t, scratch, base, len(result), d)
	require.ErrorIs(t, err, context.Canceled)
}

// slowDisk takes this long for each write.
type slowDisk time.Duration

func (d slowDisk) Write(p []byte) (int, error) {
	time.Sleep(time.Duration(d))
	return len(p), nil
}

func TestRebuildEndsOnlyWithoutProgress(t *testing.T) {
	old, fresh := versions(t, 1<<20)
	base, result := gzipped(t, old), gzipped(t, fresh)
	d := made(t, base, result)
	synctest.Test(t, func(t *testing.T) {
		applyOn := func(disk slowDisk) error {
			return rebuild.ApplyFile(t.Context(), disk, section(base), int64(len(result)), bytes.NewReader(d), filepath.Join(t.TempDir(), "scratch"), t.TempDir())
		}
		began := time.Now()
		require.NoError(t, applyOn(slowDisk(9*time.Minute)))
		require.Greater(t, time.Since(began), 20*time.Minute)

		err := applyOn(slowDisk(11 * time.Minute))
		require.ErrorIs(t, err, rebuild.ErrTooSlow)
		require.False(t, rebuild.Wrong(err), "the delta is not to blame")
	})
}

func FuzzApply(f *testing.F) {
	old, fresh := versions(f, 30_000)
	base, result, scratch := gzipped(f, old), gzipped(f, fresh), filepath.Join(f.TempDir(), "scratch")
	d := made(f, base, result)
	require.Equal(f, "RFR1", string(d[:4]))
	f.Add(d)
	f.Setenv("PATH", "") // programs would take most of the time
	f.Fuzz(func(t *testing.T, d []byte) {
		_, _ = applied(t.Context(), t, scratch, base, len(result), d) // it checks the limits
	})
}
