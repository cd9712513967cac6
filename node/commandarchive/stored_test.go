package commandarchive

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/internal/testing/testwait"
)

// line encodes a record as earlier versions did.
func line(tb testing.TB, r Record) []byte {
	tb.Helper()
	b, err := json.Marshal(r)
	require.NoError(tb, err)
	return fmt.Appendf(nil, "%08x %s\n", crc32.ChecksumIEEE(b), b)
}

// writeSegments writes an archive of earlier versions with records from 1 on, and
// returns their number.
func writeSegments(t *testing.T, dir string, segments, each int) int {
	t.Helper()
	n := 0
	for s := 1; s <= segments; s++ {
		var b bytes.Buffer
		for range each {
			n++
			b.Write(line(t, record(n)))
		}
		require.NoError(t, os.WriteFile(filepath.Join(dir, fmt.Sprintf("%08d.jsonl", s)), b.Bytes(), 0o600))
	}
	return n
}

// importAll calls Append as a node does, until everything is imported.
func importAll(t *testing.T, a *Archive) {
	t.Helper()
	for !a.old.empty() {
		require.NoError(t, a.Append(t.Context(), nil, noLimit))
	}
}

func requireAll(t *testing.T, a *Archive, from, to int) {
	t.Helper()
	got := pages(t, a, 1000, Query{})
	require.Len(t, got, to-from+1)
	for i, r := range got {
		require.Equal(t, record(to-i), r)
	}
}

// testdata/v1 was written by version 1 of this package. A crash has truncated its last
// line.
func TestImportOfAnEarlierVersion(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS(filepath.Join("testdata", "v1"))))
	a := open(t, dir)
	require.Equal(t, "c000029", a.Cursor(), "the node continues after the last record")
	importAll(t, a)
	requireAll(t, a, 1, 29)
	left, err := filepath.Glob(filepath.Join(dir, "*"+segmentSuffix))
	require.NoError(t, err)
	require.Empty(t, left)
	require.NoError(t, a.Append(t.Context(), []Record{record(30)}, noLimit))
	requireAll(t, a, 1, 30)
}

func TestImportSkipsDamagedLines(t *testing.T) {
	dir := t.TempDir()
	writeSegments(t, dir, 1, 10)
	path := filepath.Join(dir, "00000001.jsonl")
	b, err := os.ReadFile(path)
	require.NoError(t, err)
	b[20] ^= 1
	require.NoError(t, os.WriteFile(path, b, 0o600))
	rubbish := filepath.Join(dir, "00000002.jsonl")
	require.NoError(t, os.WriteFile(rubbish, []byte("rubbish"), 0o600))
	a := open(t, dir)
	requireAll(t, a, 2, 10)
	require.FileExists(t, rubbish, "a file without a valid record is not deleted")
}

// The limit also applies to what is not imported yet: the oldest segments go first.
func TestImportKeepsTheLimit(t *testing.T) {
	dir := t.TempDir()
	writeSegments(t, dir, 2, 10)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "00000001.jsonl"), make([]byte, 20<<20), 0o600))
	a := open(t, dir)
	require.NoError(t, a.Append(t.Context(), nil, 16<<20))
	require.True(t, a.old.empty())
	requireAll(t, a, 11, 20)
}

const importEnv = "REDFLAG_ARCHIVE_IMPORT"

// TestImportSurvivesKills kills the importing process again and again, at any moment.
// In the end every record is there exactly once.
func TestImportSurvivesKills(t *testing.T) {
	if dir, child := os.LookupEnv(importEnv); child {
		a, err := Open(t.Context(), dir, hclog.NewNullLogger())
		require.NoError(t, err)
		importAll(t, a)
		return
	}
	dir := t.TempDir()
	total := writeSegments(t, dir, 6, 600)
	remaining := func() int {
		names, err := filepath.Glob(filepath.Join(dir, "*"+segmentSuffix))
		require.NoError(t, err)
		return len(names)
	}
	kills := 0
	for before := remaining(); before > 0; before = remaining() {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestImportSurvivesKills$")
		cmd.Env = append(os.Environ(), importEnv+"="+dir)
		var out strings.Builder
		cmd.Stdout, cmd.Stderr = &out, &out
		require.NoError(t, cmd.Start())
		done := make(chan error, 1)
		go func() { done <- cmd.Wait() }()
		require.Eventually(t, func() bool { return remaining() < before || len(done) > 0 }, testwait.Patience, time.Millisecond)
		time.Sleep(rand.N(30 * time.Millisecond)) // somewhere in the next segment
		if len(done) == 0 {
			kills++
		}
		_ = cmd.Process.Kill()
		if err := <-done; err != nil && cmd.ProcessState.Exited() {
			require.NoError(t, err, out.String())
		}
	}
	require.Positive(t, kills)
	a := open(t, dir)
	require.Equal(t, record(total).Cursor, a.Cursor())
	requireAll(t, a, 1, total)
}

func FuzzParseLine(f *testing.F) {
	f.Add(line(f, record(1)))
	f.Fuzz(func(t *testing.T, b []byte) {
		if r, ok := parseLine(b); ok {
			_, _ = pack(&r.Command)
		}
	})
}
