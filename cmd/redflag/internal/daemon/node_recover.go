package daemon

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/consensus/migrate"
	"redflag/node/snapshots"
)

func newNodeRecoverCommand() *cobra.Command {
	var dataDir func() string
	var yes, force bool
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Make a stopped node the only voter after a permanent loss of quorum",
		Long: `Make a stopped node the only voter after a permanent loss of quorum.

If the other nodes are only unreachable, do not use this: they continue, and there are
two clusters. The command looks for other nodes that are running, lists the consequences
and asks for confirmation. It keeps a copy of the node's present state.

Changes that only the lost nodes had are lost. Never start those nodes with their old
data again: remove them once this node runs, and let them join with new tokens. The
command says how they keep their payloads and archives.

If the nodes of a cluster refuse to start after an upgrade, because their data is too
old, stop all of them, and run this command on the last leader. It then also migrates
the data.`,
		Example: "  redflag node recover --data-dir /var/lib/redflag-node",
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			r, err := snapshots.PrepareRecovery(cmd.Context(), dataDir())
			if err != nil {
				return err
			}
			return errors.Join(recoverNode(cmd, r, yes, force), r.Close())
		},
	}
	f := cmd.Flags()
	dataDir = addNodeDirFlag(cmd)
	f.BoolVar(&yes, "yes", false, "do not ask for confirmation")
	f.BoolVar(&force, "force", false, "continue even if another node seems to be running")
	return cmd
}

func recoverNode(cmd *cobra.Command, r *snapshots.Recovering, yes, force bool) error {
	out := cmd.OutOrStdout()
	fmt.Fprintln(out, "Nothing has been changed yet. The recovery will have these consequences:")
	fmt.Fprintf(out, "node       %s at %s becomes the only voter, and continues with its own copy of the cluster's state\n", r.Node.ID, r.Node.Mesh)
	fmt.Fprintf(out, "kept       a copy of this node's current database, in %s\n", r.Kept)
	if r.Stored.IsOld() {
		fmt.Fprintln(out, "migrated   the database, to the format of this version")
	}
	fmt.Fprintln(out, "lost       all changes that only the other nodes have")
	for _, n := range r.Others {
		fmt.Fprintf(out, "excluded   %s at %s: the recovery will revoke that node's key, so that it can only join again as a new node\n", n.ID, n.MeshAddr)
	}
	if err := refuseRunning(r.Running, force); err != nil {
		return err
	}
	if err := cli.Confirm(cmd, yes, "Recover this node?", "nothing was changed"); err != nil {
		return err
	}
	if err := r.Do(); err != nil {
		return err
	}
	if r.Report != nil {
		fmt.Fprintln(out)
		for _, line := range r.Report.Lines() {
			fmt.Fprintln(out, line)
		}
	}
	_, err := fmt.Fprintf(out, "\nthe recovery is complete: node %s is the only voter now\n  next: start this node, then remove the lost nodes with redflag nodes remove ID\n  to bring a node back: %s\n",
		r.Node.ID, migrate.HowToRejoin("ID", "its data directory"))
	return err
}

// refuseRunning returns an error if other nodes accept connections, unless force is set.
func refuseRunning(running []string, force bool) error {
	if len(running) == 0 || force {
		return nil
	}
	return api.Errorf(api.CodeConflict, "other nodes seem to be running: %s accepts connections", strings.Join(running, ", ")).
		WithHint("nothing was changed; stop those nodes, or pass --force if another program is listening at that address")
}
