package commandarchive

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/tier"
)

const noLimit = 1 << 40

func record(n int) Record {
	return Record{
		Cursor: fmt.Sprintf("c%06d", n), Index: uint64(n),
		Command: api.Command{
			ID: fmt.Sprintf("r%d:a%d", n, n%3), RolloutID: fmt.Sprintf("r%d", n), AgentID: fmt.Sprintf("a%d", n%3),
			State: api.StateSucceeded, CreatedAt: time.Unix(int64(n), 0).UTC(),
		},
	}
}

func open(t *testing.T, dir string) *Archive {
	t.Helper()
	a, err := Open(t.Context(), dir, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(func() { _ = a.Close() })
	return a
}

// pages returns the records of all pages of n records.
func pages(t *testing.T, a *Archive, n int, q Query) (all []Record) {
	t.Helper()
	for q.Limit = n; ; {
		p, err := a.Find(t.Context(), q)
		require.NoError(t, err)
		all = append(all, p.Records...)
		if !p.More {
			return all
		}
		require.NotEqual(t, q.Before, p.Next)
		q.Before = p.Next
	}
}

func indexes(records []Record) []uint64 {
	out := make([]uint64, len(records))
	for i, r := range records {
		out[i] = r.Index
	}
	return out
}

func TestAppendAndFind(t *testing.T) {
	dir := t.TempDir()
	a := open(t, dir)
	require.Empty(t, a.Cursor())
	for i := 1; i <= 10; i++ {
		require.NoError(t, a.Append(t.Context(), []Record{record(i)}, noLimit))
	}
	require.NoError(t, a.Append(t.Context(), []Record{record(9), record(10)}, noLimit), "records that it has are ignored")
	require.Equal(t, []uint64{10, 9, 8, 7, 6, 5, 4, 3, 2, 1}, indexes(pages(t, a, 3, Query{})))
	require.Equal(t, []uint64{9, 6, 3}, indexes(pages(t, a, 2, Query{Filter: api.CommandList{Agent: "a0"}})))
	require.Equal(t, []Record{record(7)}, pages(t, a, 2, Query{ID: "r7:a1"}))
	require.NoError(t, a.Close())
	require.Equal(t, "c000010", open(t, dir).Cursor(), "it continues after a restart")
}

// The conditions in SQL select the same commands as api.CommandList.Matches.
func TestFindMatchesLikeTheFilter(t *testing.T) {
	a := open(t, t.TempDir())
	pick := func(words ...string) string { return words[rand.IntN(len(words))] }
	ids := []string{api.NewCorrelationID(), api.NewCorrelationID(), ""}
	var all []Record
	for i := 1; i <= 300; i++ {
		r := record(i)
		c := &r.Command
		c.RolloutID, c.AgentID, c.Artifact = pick("r1", "r2"), pick("a1", "a2"), pick("app", "")
		c.ID = fmt.Sprintf("%s:%s:%d", c.RolloutID, c.AgentID, i+1)
		c.State, c.CorrelationID = api.State(pick("failed", "succeeded")), pick(ids...)
		if c.State == api.StateFailed {
			c.Failure = &api.Failure{Class: api.ErrorClass(pick("disk", "network"))}
		}
		all = append(all, r)
	}
	require.NoError(t, a.Append(t.Context(), all, noLimit))
	slices.Reverse(all)
	for range 100 {
		f := api.CommandList{
			Rollout: pick("", "r1", "r2"), Agent: pick("", "", "a1"), Artifact: pick("", "", "app"), Correlation: pick(ids...),
			State: api.State(pick("", "", "failed")), Class: api.ErrorClass(pick("", "", "disk")),
		}
		if rand.IntN(3) == 0 {
			f.Since, f.Until = time.Unix(rand.Int64N(300), 0), time.Unix(rand.Int64N(300), 0)
		}
		var want []uint64
		for _, r := range all {
			if f.Matches(&r.Command) {
				want = append(want, r.Index)
			}
		}
		require.ElementsMatch(t, want, indexes(pages(t, a, 7, Query{Filter: f})), "%+v", f)
	}
}

// A selective search reads the matching rows only.
func TestSearchesUseAnIndex(t *testing.T) {
	a := open(t, t.TempDir())
	for index, q := range map[string]Query{
		"commands_agent":       {ID: "r1:a1", Filter: api.CommandList{Agent: "a1"}},
		"commands_rollout":     {Filter: api.CommandList{Rollout: "r1"}},
		"commands_correlation": {Filter: api.CommandList{Correlation: api.NewCorrelationID()}},
		"commands_class":       {Filter: api.CommandList{Class: api.ErrorDisk}},
		"commands_position":    {Filter: api.CommandList{Artifact: "app"}},
	} {
		where, args := conditions(q)
		var plan string
		var skip int
		err := a.db.QueryRowContext(t.Context(), `EXPLAIN QUERY PLAN SELECT command FROM commands WHERE `+where+` ORDER BY position DESC, id`, args...).Scan(&skip, &skip, &skip, &plan)
		require.NoError(t, err)
		require.Contains(t, plan, "SEARCH commands USING INDEX "+index)
	}
}

func TestTheArchiveIsBounded(t *testing.T) {
	tier.Computes(t)
	dir := t.TempDir()
	a := open(t, dir)
	const limit = 16 << 20
	noise, random := make([]byte, 30<<10), rand.NewChaCha8([32]byte{}) // does not compress
	for i := 0; i < 600; i += 20 {                                     // 24 MB
		var batch []Record
		for n := i + 1; n <= i+20; n++ {
			r := record(n)
			_, _ = random.Read(noise)
			r.Command.CancelRefused = base64.StdEncoding.EncodeToString(noise)
			batch = append(batch, r)
		}
		require.NoError(t, a.Append(t.Context(), batch, limit))
	}
	got := indexes(pages(t, a, 7, Query{}))
	require.Equal(t, uint64(600), got[0])
	require.Greater(t, got[len(got)-1], uint64(100), "the oldest are deleted")
	require.Less(t, got[len(got)-1], uint64(400), "and no more than necessary")
	for i := 1; i < len(got); i++ {
		require.Equal(t, got[i-1]-1, got[i])
	}
	var size int64
	names, err := filepath.Glob(filepath.Join(dir, "*"))
	require.NoError(t, err)
	for _, name := range names {
		size += sizeOf(name)
	}
	require.LessOrEqual(t, size, int64(limit+1<<20))
}

// Commands that finished at the same log index are on one page, and a page fits into a
// response.
func TestPages(t *testing.T) {
	a := open(t, t.TempDir())
	const groups, each = 20, 9
	for i := 1; i <= groups; i++ {
		var batch []Record
		for n := range each {
			r := record(i)
			r.Command.ID = fmt.Sprintf("r%d:a%d", i, n)
			r.Command.CancelRefused = strings.Repeat("x", 50<<10)
			batch = append(batch, r)
		}
		require.NoError(t, a.Append(t.Context(), batch[:each/2], noLimit))
		require.NoError(t, a.Append(t.Context(), batch[each/2:], noLimit))
	}
	p, err := a.Find(t.Context(), Query{Limit: 1})
	require.NoError(t, err)
	require.Len(t, p.Records, each)
	p, err = a.Find(t.Context(), Query{Limit: 1000})
	require.NoError(t, err)
	require.True(t, p.More)
	require.Less(t, len(p.Records)*(50<<10), api.MaxBody)
	require.Len(t, pages(t, a, 1000, Query{}), groups*each)
}

// The output of an agent can make a command too long once it is encoded as JSON.
func TestATooLongCommandIsStoredWithoutItsLog(t *testing.T) {
	a := open(t, t.TempDir())
	r := record(1)
	noise := strings.Repeat("\x01", 4096)
	r.Command.Failure = &api.Failure{Class: api.ErrorInstall, Message: noise}
	r.Command.Log = &api.ExecutionLog{Stdout: noise, Stderr: noise}
	require.NoError(t, a.Append(t.Context(), []Record{r}, noLimit))
	found := pages(t, a, 1, Query{})
	require.Equal(t, noise, found[0].Command.Failure.Message)
	require.Nil(t, found[0].Command.Log)
	require.NotNil(t, r.Command.Log)
}

func TestADamagedArchiveIsSetAside(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, file), bytes.Repeat([]byte("no archive "), 1000), 0o600))
	a := open(t, dir)
	require.NoError(t, a.Append(t.Context(), []Record{record(1)}, noLimit))
	aside, err := filepath.Glob(filepath.Join(dir, file+".damaged-*"))
	require.NoError(t, err)
	require.Len(t, aside, 1)
}

// A command that has moved in the history is in the archive once, with its earlier tries.
func TestLateResultReplacesItsRecord(t *testing.T) {
	a := open(t, t.TempDir())
	tries := func(index int, late *api.LateResult) []Record {
		first, second := record(1), record(1)
		second.Command.ID, second.Command.Late = api.TryID("r1", "a1", 2), late
		first.Index, second.Index = uint64(index), uint64(index)
		return []Record{first, second}
	}
	require.NoError(t, a.Append(t.Context(), append(tries(1, nil), record(4)), noLimit))
	for range 2 {
		require.NoError(t, a.Append(t.Context(), tries(5, &api.LateResult{State: api.StateSucceeded}), noLimit))
		require.Equal(t, []uint64{5, 5, 4}, indexes(pages(t, a, 10, Query{})))
	}
}
