package chunkdiff

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// targets resembles the signed metadata of so many versions, each with a delta.
func targets(versions int) []byte {
	hash := func(of ...any) string { return fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, of...))) }
	all := map[string]any{}
	for v := range versions {
		for _, path := range []string{fmt.Sprint("app/", v), fmt.Sprint("app/", v, "/from-", hash(v-1))} {
			custom := map[string]any{"file_name": strings.Repeat("app", 40), "info_hash": hash(path, 1), "piece_length": 16384, "version": v}
			all[path] = map[string]any{"custom": custom, "sha256": hash(path), "length": 65536}
		}
	}
	file, _ := json.Marshal(map[string]any{"signature": hash(versions), "targets": all, "version": versions})
	return file
}

func TestCostFollowsTheChange(t *testing.T) {
	file := targets(1000)
	require.Greater(t, len(file), 750_000)
	for name, c := range map[string]struct {
		base []byte
		most int
	}{
		"one version behind":     {targets(999), 12_000},
		"thirty versions behind": {targets(970), 20_000},
		"ahead, after a restore": {targets(1010), 12_000},
		"no base":                {nil, len(file) / 3},
		"a damaged base":         {make([]byte, 1<<20), len(file) / 3},
	} {
		t.Run(name, func(t *testing.T) {
			base := NewBase(c.base)
			delta, err := Make(base.Summary(), file)
			require.NoError(t, err)
			require.True(t, IsDelta(delta))
			t.Log(len(base.Summary()), "bytes up and", len(delta), "down")
			require.Less(t, len(base.Summary())+len(delta), c.most)
			got, err := base.Apply(delta, int64(len(file)))
			require.NoError(t, err)
			require.True(t, bytes.Equal(file, got))
		})
	}
}

func TestWrongInputIsRefused(t *testing.T) {
	file := targets(21)
	base := NewBase(targets(20))
	delta, err := Make(base.Summary(), file)
	require.NoError(t, err)
	_, err = base.Apply(delta, int64(len(file)-1))
	require.ErrorContains(t, err, "more than")
	_, err = base.Apply(delta[:len(delta)/2], 1<<20)
	require.Error(t, err)
	_, err = NewBase(targets(200)).Apply(delta, 1<<20)
	require.ErrorIs(t, err, errDelta)
	for _, summary := range []string{"", "!", "AA", "_w", "CQAA", "CQ" + strings.Repeat("A", 8*(maxChunks+1))} {
		_, err := Make(summary, file)
		require.ErrorIs(t, err, errSummary, summary)
	}
}

func FuzzDelta(f *testing.F) {
	base := NewBase(targets(3))
	f.Add(base.Summary(), targets(4))
	f.Add("CQ", append(make([]byte, sha256.Size), 0, 2, 1, 'x'))
	f.Fuzz(func(t *testing.T, summary string, data []byte) {
		const limit = 2000
		_, _ = Make(summary, data)
		got, _ := base.assemble(bytes.NewBuffer(data), limit)
		require.LessOrEqual(t, len(got), limit)

		delta, err := Make(base.Summary(), data)
		require.NoError(t, err)
		got, err = base.Apply(delta, int64(len(data)))
		require.NoError(t, err)
		require.True(t, bytes.Equal(data, got))
	})
}
