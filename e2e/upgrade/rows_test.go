package upgrade

import (
	"fmt"
	"os"
	"regexp"
	"testing"

	"github.com/fxamacker/cbor/v2"
	"github.com/stretchr/testify/require"

	"redflag/consensus/state"
	"redflag/e2e/compat"
	"redflag/e2e/harness"
)

// checkEqualStates compares the states of all nodes, without the rows that change with each
// request. Saving a snapshot is itself a request. All nodes must use this version's level.
func (r released) checkEqualStates() {
	r.T.Helper()
	var different []string
	r.Eventually("all nodes have the same state", func() bool {
		var first map[string]string
		different = nil
		for _, n := range r.nodes {
			file := r.Path(n.id + ".snapshot")
			_ = os.Remove(file) // left by the previous attempt
			r.Run("snapshot", "save", file, "--server", "http://"+n.api)
			b, err := os.ReadFile(file)
			require.NoError(r.T, err)
			_, rows, err := compat.Rows(b)
			require.NoError(r.T, err)
			if level := levelIn(r.T, rows); level != state.Level {
				different = append(different, fmt.Sprintf("%s: the cluster is still at level %d", n.id, level))
			}
			if first == nil {
				first = rows
			}
			for _, key := range compat.Differences(first, rows) {
				if !busyRow.MatchString(key) {
					different = append(different, fmt.Sprintf("%s: row %q: %.200q, %.200q", n.id, key, first[key], rows[key]))
				}
			}
		}
		r.T.Log(different)
		return len(different) == 0
	})
}

// levelOf returns the level that a running cluster uses.
func levelOf(m *harness.Mesh) int {
	file := m.Path("now.snapshot")
	defer os.Remove(file)
	m.Run("snapshot", "save", file)
	_, rows, err := compat.Rows(harness.Must(os.ReadFile(file)))
	require.NoError(m.T, err)
	return levelIn(m.T, rows)
}

// levelIn returns the level of the cluster in the rows of a snapshot.
func levelIn(t *testing.T, rows map[string]string) int {
	t.Helper()
	var levels struct {
		Cluster int `cbor:"1,keyasint"`
	}
	require.NoError(t, cbor.Unmarshal([]byte(rows["\x01levels"]), &levels))
	return levels.Cluster
}

// busyRow matches the keys of the audit log, of remembered requests, of the clock and of the index.
var busyRow = regexp.MustCompile("^(?s:\x01(applied|audit_head|audit_span|tick|request_head)|[\x41\x50\x5a\x5b])")
