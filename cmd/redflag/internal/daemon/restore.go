package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/keys"
	"redflag/node/snapshots"
)

const restoreHelp = `The command verifies the file, lists the consequences and asks for confirmation. The
cluster loses all later changes, revocations too. Rollouts that were running are paused.
All other nodes are removed and their keys revoked: they join again, with empty data
directories. The node's current state is moved aside, not deleted. The output has the
command that starts the node at its addresses. Afterwards, redflag health says what is
left to do.`

func newRestoreCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "Restore a backup as the only node of its cluster",
		Long: `Restore a backup as the only node of its cluster.

Stop every node first, then run this on the host of one of them, or on a new one.
` + restoreHelp,
		Example: `  redflag restore /backup/redflag.backup --data-dir /var/lib/redflag-node
  redflag restore /backup/redflag.backup --mesh-advertise n1.example.com:7420 --yes`,
	}
	keys.AddPassphraseFlagFor(cmd, theBackup)
	return restoring(cmd, func(file, dataDir, addr string) (*snapshots.Restoring, error) {
		return withBackup(cmd, file, false, func(b *snapshots.Backup) (*snapshots.Restoring, error) {
			return b.PrepareRestore(cmd.Context(), dataDir, addr)
		})
	})
}

func newSnapshotRestore() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "Restore a snapshot on a stopped node, which becomes the only member of the cluster",
		Long: `Restore a snapshot on a stopped node, which becomes the only member of the cluster.

Stop every node first, then run this on the host of one of them.
` + restoreHelp,
		Example: `  redflag snapshot restore /backup/redflag.snapshot --data-dir /var/lib/redflag-node
  redflag snapshot restore /backup/redflag.snapshot --data-dir /var/lib/redflag-node --yes`,
	}
	return restoring(cmd, func(file, dataDir, addr string) (*snapshots.Restoring, error) {
		bar := cli.NewBar(cmd.ErrOrStderr())
		defer bar.Done()
		return snapshots.PrepareRestore(cmd.Context(), dataDir, file, addr, func(done, total int64) { bar.Update("checking", done, total) })
	})
}

// restoring completes a command that restores what prepare has checked.
func restoring(cmd *cobra.Command, prepare func(file, dataDir, addr string) (*snapshots.Restoring, error)) *cobra.Command {
	var addr string
	dataDir := addNodeDirFlag(cmd)
	var yes, force bool
	cmd.Args = cli.ExactArgs("FILE")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		dir, err := filepath.Abs(dataDir())
		if err != nil {
			return err
		}
		if dir == serviceDataDir {
			dir = serviceState()
		}
		var host hostConfig
		if isServiceDir(dir) {
			host = readHostConfig(serviceConfig)
		}
		r, err := prepare(args[0], dir, cmp.Or(addr, host.advertise)) // a backup may be from another server
		if err != nil {
			return err
		}
		return errors.Join(restore(cmd, r, dir, host, yes, force), r.Close())
	}
	f := cmd.Flags()
	f.StringVar(&addr, "mesh-advertise", "", "host:port at which agents and nodes will reach the node (default: the address in the service's configuration, or else the node's previous one)")
	f.BoolVar(&yes, "yes", false, "do not ask for confirmation")
	f.BoolVar(&force, "force", false, "continue even if another node seems to be running")
	return cmd
}

func restore(cmd *cobra.Command, r *snapshots.Restoring, dir string, host hostConfig, yes, force bool) error {
	out := cmd.OutOrStdout()
	fmt.Fprintf(out, "directory  %s\n", dir)
	printConsequences(out, r)
	if err := refuseRunning(r.Running, force); err != nil {
		return err
	}
	if err := cli.Confirm(cmd, yes, "Restore this into "+dir+"?", "nothing was changed"); err != nil {
		return err
	}
	if err := r.Do(); err != nil {
		return err
	}
	_, err := fmt.Fprintf(out, `
restored
  next: %s
        repeat all revocations made since %s, because the restore has undone them; for a stolen node: redflag nodes remove ID --stolen
        if the CA or the online key was rotated after that time, rotate again: redflag keys rotate online
        to get back the versions published after that time, run on the computer that signed last: redflag keys renew targets
        let the other nodes join with empty data directories and a new token from: redflag token create --kind node
        see what is left to do: redflag health
`, startAdvice(cmd.Context(), r, dir, host), cli.Stamp(cmp.Or(r.Snapshot.Info.TakenAt, r.Snapshot.Header.WrittenAt)))
	return err
}

func printConsequences(out io.Writer, r *snapshots.Restoring) {
	h := r.Snapshot.Header
	fmt.Fprintln(out, "Nothing has been changed yet. The restore will have these consequences:")
	fmt.Fprintf(out, "snapshot   log index %d of cluster %s, written by %s at %s\n", h.Index, h.ClusterID, h.NodeID, cli.Stamp(h.WrittenAt))
	fmt.Fprintf(out, "node       %s at %s becomes the only member of the restored cluster\n", r.Node.ID, r.Node.MeshAddr)
	if r.Kept != "" {
		fmt.Fprintf(out, "replaced   this node's current database; the old one will be kept in %s\n", r.Kept)
	}
	if r.KeptIdentity != "" {
		fmt.Fprintf(out, "replaced   this node's key and certificate, because that key cannot decrypt the backup; the old ones will be kept in %s\n", r.KeptIdentity)
	}
	fmt.Fprintln(out, "lost       all later revocations: machines, operators and tokens that were revoked after this snapshot are accepted again")
	for _, command := range r.Revived {
		fmt.Fprintf(out, "             after the restore, repeat this revocation: %s\n", command)
	}
	fmt.Fprintln(out, "lost       key replacements made after this snapshot: the old keys are valid again, including those of a stolen node")
	fmt.Fprintln(out, "lost       rollouts, rollbacks, labels, settings, operators and tokens that are newer than this snapshot")
	fmt.Fprintln(out, "missing    versions and signing keys that are newer than this snapshot: to get them back, run redflag keys renew targets after the restore\n"+
		"missing    machines that enrolled after this snapshot: to get them back, run redflag agents admit after the restore")
	if len(r.Paused) > 0 {
		fmt.Fprintf(out, "paused     %s: the restore pauses every rollout that was running; to continue one afterwards, run redflag rollout resume ID\n", strings.Join(r.Paused, ", "))
	}
	for _, n := range r.Others {
		if n.ID != r.Node.ID {
			fmt.Fprintf(out, "removed    %s at %s: the restore will also revoke that node's key\n", n.ID, n.MeshAddr)
		}
	}
}
