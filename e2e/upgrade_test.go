package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/compat"
)

// TestUpgradeNodeByNode upgrades a cluster of each released version, with rollouts at each step:
// one with waves, and one that halts. Afterwards all nodes have the same state, row by row.
func TestUpgradeNodeByNode(t *testing.T) {
	binaries := os.Getenv("REDFLAG_RELEASES")
	if binaries == "" {
		t.Skip("needs the binaries of released versions: make test-upgrade")
	}
	for _, version := range compat.Versions() {
		old := filepath.Join(binaries, "redflag-"+version)
		if _, err := os.Stat(old); err != nil {
			t.Logf("no binary of %s", version)
			continue
		}
		t.Run(version, func(t *testing.T) {
			r := newReleased(t, version) // old binaries open recorded data only on its machine, until it expires
			today := r.bin
			r.bin = old
			nodes, agents := r.create()
			r.rollOutTwice(1, old)
			for i, n := range nodes {
				n.stop()
				n.bin = today
				n.start()
				r.eventually(n.id+" is back", func() bool {
					_, _, err := r.try("nodes", "--server", "http://"+releasedNodes[i][3])
					return err == nil
				})
				r.rollOutTwice(2*i+2, old)
				r.rollOutTwice(2*i+3, today)
			}
			for _, a := range agents {
				a.stop()
				a.bin = today
				a.start()
			}
			r.rollOutTwice(9, today)
			r.checkEqualStates()
		})
	}
}

// rollOutTwice publishes and installs a version with a CLI, and then one whose check fails.
func (r released) rollOutTwice(number int, cli string) {
	r.t.Helper()
	version, bad := fmt.Sprintf("%d.0.0", number), fmt.Sprintf("%d.0.1", number)
	r.bin = cli
	file := r.path("upgrade.txt")
	require.NoError(r.t, os.WriteFile(file, []byte(version), 0o600))
	r.run("publish", file, "--name", "upgrade", "--version", version, "--deltas", "0")
	r.run("rollout", "create", "upgrade", "--version", version, "--to", "label:site=lab", "--wave", "1", "--watch")
	for _, agent := range []string{"kiosk-1", "kiosk-2"} {
		got, err := os.ReadFile(r.path(agent, "artifacts", "upgrade", "current", "upgrade.txt"))
		require.NoError(r.t, err)
		require.Equal(r.t, version, string(got), agent)
	}
	r.run("publish", file, "--name", "upgrade", "--version", bad, "--deltas", "0", "--check", "command:false", "--check-within", "1s")
	_, _, err := r.try("rollout", "create", "upgrade", "--version", bad, "--to", "label:site=lab", "--wave", "1", "--watch")
	require.Error(r.t, err, "the rollout halts")
}

// checkEqualStates compares the states of all nodes, without the rows that change with each
// request: saving a snapshot is one.
func (r released) checkEqualStates() {
	r.t.Helper()
	var different []string
	r.within(30*time.Second, "all nodes have the same state", func() bool {
		var first map[string]string
		different = nil
		for _, n := range releasedNodes {
			file := r.path(n[0] + ".snapshot")
			_ = os.Remove(file) // of the previous look
			r.run("snapshot", "save", file, "--server", "http://"+n[3])
			b, err := os.ReadFile(file)
			require.NoError(r.t, err)
			_, rows, err := compat.Rows(b)
			require.NoError(r.t, err)
			if first == nil {
				first = rows
			}
			for _, key := range compat.Differences(first, rows) {
				if !busyRow.MatchString(key) {
					different = append(different, fmt.Sprintf("%s: row %q: %.200q, %.200q", n[0], key, first[key], rows[key]))
				}
			}
		}
		r.t.Log(different)
		return len(different) == 0
	})
}

// busyRow matches the keys of the audit log, of remembered requests, of the clock and of the index.
var busyRow = regexp.MustCompile("^(?s:\x01(applied|audit_head|tick|request_head)|[\x41\x50\x5a\x5b])")
