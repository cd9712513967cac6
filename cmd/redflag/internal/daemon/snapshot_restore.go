package daemon

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"redflag/cmd/redflag/internal/cli"
	"redflag/node"
	"redflag/node/snapshots"
)

func newSnapshotRestore() *cobra.Command {
	var dataDir, addr string
	var yes, force bool
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "Restore a snapshot on a stopped node, which becomes the only member of the cluster",
		Long: `Restore a snapshot on a stopped node, which becomes the only member of the cluster.

Stop every node first, then run this on the machine of one of them. It verifies the
snapshot, lists the consequences and asks for confirmation. All changes made after the
snapshot are lost. The cluster starts a new epoch, so that agents discard state from
after the snapshot. All other nodes are removed and their keys revoked: they join again,
with empty data directories. The node's current state is moved aside, not deleted.`,
		Example: `  redflag snapshot restore /backup/redflag.snapshot --data-dir /var/lib/redflag-node
  redflag snapshot restore /backup/redflag.snapshot --data-dir /var/lib/redflag-node --yes`,
		Args: cli.ExactArgs("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			bar := cli.NewBar(cmd.ErrOrStderr())
			r, err := snapshots.PrepareRestore(cmd.Context(), dataDir, args[0], addr, func(done, total int64) { bar.Update("checking", done, total) })
			bar.Done()
			if err != nil {
				return err
			}
			return errors.Join(restoreSnapshot(cmd, r, yes, force), r.Close())
		},
	}
	f := cmd.Flags()
	f.StringVar(&dataDir, "data-dir", node.Defaults().DataDir, "data directory of the node")
	f.StringVar(&addr, "mesh-advertise", "", "host:port at which agents and nodes will reach the node (default: the last one)")
	f.BoolVar(&yes, "yes", false, "do not ask for confirmation")
	f.BoolVar(&force, "force", false, "continue even if another node seems to be running")
	return cmd
}

func restoreSnapshot(cmd *cobra.Command, r *snapshots.Restoring, yes, force bool) error {
	out := cmd.OutOrStdout()
	h := r.Snapshot.Header
	fmt.Fprintf(out, "snapshot   log index %d of cluster %s, written by %s at %s\n", h.Index, h.ClusterID, h.NodeID, cli.Stamp(h.WrittenAt))
	fmt.Fprintf(out, "node       %s at %s becomes the only voter, in a new epoch\n", r.Node.ID, r.Node.MeshAddr)
	if r.Kept != "" {
		fmt.Fprintf(out, "moved      the current state to %s\n", r.Kept)
	}
	fmt.Fprintln(out, "lost       all changes after the snapshot: rollouts, reports, enrolments, tokens, revocations, settings")
	for _, n := range r.Others {
		fmt.Fprintf(out, "removed    %s at %s, and its key revoked\n", n.ID, n.MeshAddr)
	}
	if err := refuseRunning(r.Running, force); err != nil {
		return err
	}
	if err := cli.Confirm(cmd, yes, "Restore this?", "nothing was changed"); err != nil {
		return err
	}
	if err := r.Do(); err != nil {
		return err
	}
	_, err := fmt.Fprintf(out, "\nrestored\n  next: start node %s, then let the others join with empty data directories and new tokens: redflag token create --kind node\n", r.Node.ID)
	return err
}
