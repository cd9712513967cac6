//go:build linux

package upgrade

import (
	"testing"

	"github.com/hashicorp/raft"
	raftwal "github.com/hashicorp/raft-wal"
	"github.com/stretchr/testify/require"

	"redflag/e2e/compat"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// A cluster of the newest release, whose log begins with entries of an earlier one, loses its founder. A node of this
// version joins with the founder's ID, and stops at those entries. In the start of the log, that ID is the only node of
// an old cluster. The node must not migrate that data when it is restarted, because it would found a second cluster.
func TestReplacementOfTheFounderMigratesNothing(t *testing.T) {
	t.Parallel()
	tier.Release(t, "needs the binary of a second release")
	r := newAtFreePorts(t, previousRelease)
	today, newest := r.Bin, harness.ReleasedBinary(t, compat.Newest)
	r.Bin = harness.ReleasedBinary(t, previousRelease)
	nodes, _ := r.create()
	for i, n := range nodes {
		n.Stop()
		n.Bin = newest
		n.Start()
		r.Retry(n.ID+" is back", "settings", "set", "poll.idle=1s", "--server", "http://"+r.nodes[i].api)
	}
	r.Bin = newest
	r.Eventually("the cluster uses the level of the newest release", func() bool { return levelOf(r.Mesh) == newestLevel })

	founder, survivor := r.nodes[0], r.nodes[1]
	nodes[0].Kill()
	r.Retry("the founder is removed", "nodes", "remove", founder.id, "--server", "http://"+survivor.api)
	token := r.Run("token", "create", "--kind", "node", "--server", "http://"+survivor.api)

	r.Bin = today
	dir := r.Path("replacement")
	start := func(logName string) *harness.Proc {
		return r.Start(logName, "node", "--id", founder.id, "--region", founder.region, "--data-dir", dir,
			"--mesh-listen", founder.mesh, "--api-listen", founder.api, "--join", survivor.mesh, "--token", token)
	}
	require.Contains(t, r.refusalOf(start("joining")), "has received changes from before 1.2.0")

	cutLogBeforeSecondNode(t, r.Path("replacement", "cluster", "log"))
	before := hashFiles(t, dir)
	refusal := r.refusalOf(start("restarted"))
	require.Contains(t, refusal, "migrating the database", "the node takes itself for the only one, so only its key can stop it")
	for _, text := range []string{"still has changes from before 1.2.0", "nothing was changed", "redflag nodes remove " + founder.id} {
		require.Contains(t, refusal, text)
	}
	require.Equal(t, before, hashFiles(t, dir))
}

// cutLogBeforeSecondNode deletes the entry of a Raft log that adds a second node, and all later ones. A stopping node has
// received more or fewer entries by chance. If the founder was alone for a while, the node does not get that far.
func cutLogBeforeSecondNode(t *testing.T, dir string) {
	t.Helper()
	log, err := raftwal.Open(dir, raftwal.WithSegmentSize(16<<20))
	require.NoError(t, err)
	require.EqualValues(t, 1, harness.Must(log.FirstIndex()), "the node has got the log, and no snapshot")
	last := harness.Must(log.LastIndex())
	for index := uint64(1); index <= last; index++ {
		var entry raft.Log
		require.NoError(t, log.GetLog(index, &entry))
		if entry.Type == raft.LogConfiguration && len(raft.DecodeConfiguration(entry.Data).Servers) > 1 {
			require.NoError(t, log.DeleteRange(index, last))
			break
		}
	}
	require.NoError(t, log.Close())
}
