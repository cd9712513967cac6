package daemon

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/keys"
	"redflag/internal/base/text"
	"redflag/node/snapshots"
)

const theBackup = "the backup"

func newBackupCommand() *cobra.Command {
	var dataDir func() string
	var noPayloads bool
	cmd := &cobra.Command{
		Use:   "backup FILE",
		Short: "Back up the cluster from the node that runs on this host",
		Long: `Back up the cluster from the node that runs on this host.

Run it as root or as the node's user; it needs no credential. The file has the replicated state, the
cluster's own keys, the history and the payloads, and is encrypted with a passphrase. It does not have
your signing keys. An earlier backup in FILE is replaced when the new one is complete.

Once a cluster has a backup, redflag health warns when the last one is too old.`,
		Example: `  redflag backup /backup/redflag.backup
  redflag backup /backup/small.backup --no-payloads --passphrase-file /etc/redflag/backup.passphrase`,
		Args: cli.ExactArgs("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cli.MayReplace(args[0], "a backup", "age-encryption.org/"); err != nil {
				return err
			}
			dataDir := dataDir()
			c, err := withBackup(cmd, args[0], true, func(b *snapshots.Backup) (snapshots.Contents, error) {
				return b.Write(cmd.Context(), dataDir, !noPayloads)
			})
			if err != nil {
				return err
			}
			if err := snapshots.RecordBackup(cmd.Context(), dataDir); err != nil {
				cli.Warn(cmd, fmt.Sprintf("the backup file was written, but this node could not report the backup to the cluster: %v", err),
					"check the cluster with redflag health, then back up again: if this node is cut off from the others, the file may lack the latest changes")
			}
			return cli.Print(cmd, c, func(c snapshots.Contents) error {
				return cli.Printf(cmd, "%s  next: test the backup with redflag backup verify %s, and store the file on a machine that is not a node\n", backupText(&c), c.File)
			})
		},
	}
	dataDir = addNodeDirFlag(cmd)
	cmd.Flags().BoolVar(&noPayloads, "no-payloads", false, "leave out payloads, packages and images")
	keys.AddPassphraseFlagFor(cmd, theBackup)
	cli.AddJSONFlag(cmd)
	cmd.AddCommand(newBackupVerify(), newBackupRunService())
	return cmd
}

func newBackupVerify() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "verify FILE",
		Short: "Test a backup by restoring it in a temporary directory, without a cluster",
		Long: `Test a backup by restoring it in a temporary directory, without a cluster.

The command also compares each payload with its signed hash. It needs room for the state and the
histories in /var/tmp, or in TMPDIR.`,
		Example: "  redflag backup verify /backup/redflag.backup",
		Args:    cli.ExactArgs("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := withBackup(cmd, args[0], false, func(b *snapshots.Backup) (snapshots.Contents, error) { return b.Verify(cmd.Context()) })
			if err != nil {
				return err
			}
			return cli.Print(cmd, c, func(c snapshots.Contents) error {
				missing := ""
				if len(c.Missing) > 0 {
					missing = fmt.Sprintf("; %d missing: the backup does not contain the published file of %s", len(c.Missing), text.Clip(strings.Join(c.Missing, ", "), 200))
				}
				return cli.Printf(cmd, "%s  it can be restored, with %s%s\n", backupText(&c), cli.Counted(c.Payloads, "payload"), missing)
			})
		},
	}
	cli.AddJSONFlag(cmd)
	return cmd
}

// withBackup gets the passphrase, and shows the progress of do.
func withBackup[T any](cmd *cobra.Command, file string, isNew bool, do func(*snapshots.Backup) (T, error)) (result T, err error) {
	passphrase, err := keys.Passphrase(cmd, theBackup, isNew)
	if err != nil {
		return result, err
	}
	bar := cli.NewBar(cmd.ErrOrStderr())
	defer bar.Done()
	return do(&snapshots.Backup{File: file, Passphrase: passphrase, Progress: bar.Update})
}

func backupText(c *snapshots.Contents) string {
	return fmt.Sprintf("%s, %s\n  backup of cluster %s, taken from node %s, with changes up to %s\n", c.File, api.Bytes(c.Size), c.Cluster, c.Node, cli.Stamp(c.TakenAt))
}
