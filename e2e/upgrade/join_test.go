//go:build linux

package upgrade

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/compat"
	"redflag/e2e/harness"
	"redflag/internal/testing/testport"
	"redflag/internal/testing/tier"
)

// A node that joins an upgraded cluster ends with the same rows as the others, although their logs began with entries that
// it cannot apply. On the way, the nodes are killed instead of stopped, and one tries to join too early.
func TestJoinAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	for name, founder := range map[string]string{"newest": compat.Newest, "previous": previousRelease} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if founder != compat.Newest {
				tier.Release(t, "needs the binary of a second release")
			}
			r := newAtFreePorts(t, founder)
			today, newest := r.Bin, harness.ReleasedBinary(t, compat.Newest)
			r.Bin = harness.ReleasedBinary(t, founder)
			nodes, _ := r.create()
			r.Run("settings", "set", "poll.idle=1s", "poll.pending=300ms", "poll.downloading=300ms", "poll.installing=300ms", "poll.failing=300ms")
			r.rollOutTwice(1, r.Bin)
			run := func(i int, bin string) {
				nodes[i].Bin = bin
				nodes[i].Start()
				r.Retry(nodes[i].ID+" is back", "settings", "set", "poll.idle=1s", "--server", "http://"+r.nodes[i].api)
			}
			if founder != compat.Newest {
				for i, n := range nodes {
					n.Stop()
					run(i, newest)
				}
				r.Eventually("the cluster uses the level of the newest release", func() bool { return levelOf(r.Mesh) == newestLevel })
				r.rollOutTwice(2, newest)

				// The stored state of a killed node is still from before that level, which only its log has reached.
				nodes[2].Kill()
				nodes[2].Bin = today
				nodes[2].Start()
				require.Contains(t, r.refusalOf(nodes[2]), "run 1.2.0 on this node")
				run(2, newest)
				for i, n := range nodes {
					n.Stop()
					run(i, newest)
				}
			}

			r.Bin = today
			late := node{"eu2", "eu-west", testport.Addr(t), testport.Addr(t)}
			join := []string{"--join", r.nodes[0].mesh, "--token", r.Run("token", "create", "--kind", "node")}
			for i, n := range nodes {
				n.Kill()
				run(i, today)
				if i == 0 {
					require.Contains(t, r.refusalOf(r.startNode(late, join...)), "first upgrade the nodes")
				}
			}
			r.checkEqualStates()

			r.startNode(late, join...)
			r.nodes = append(r.nodes, late)
			r.awaitNodes()
			require.NotEmpty(t, harness.Must(os.ReadDir(r.Path(late.id, "cluster", "snapshots"))), "it has got a snapshot instead of the log")
			if founder == compat.Newest { // older agents get no commands
				r.rollOutTwice(3, today)
			}
			r.checkEqualStates()
		})
	}
}
