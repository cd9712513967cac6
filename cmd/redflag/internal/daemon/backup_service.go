package daemon

import (
	"context"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/text"
	"redflag/node/replica"
	"redflag/node/snapshots"
)

// nodePatience is the time that a starting node gets to answer.
const nodePatience = 2 * time.Minute

// newBackupRunService is the hidden command of redflag-backup.service.
func newBackupRunService() *cobra.Command {
	return &cobra.Command{
		Use:     "run-service DIR",
		Short:   "Make the daily backup of the node's service, once the cluster has its keys",
		Example: "  redflag backup run-service " + backupDir + " --passphrase-file " + backupPassphrase,
		Args:    cli.ExactArgs("DIR"),
		Hidden:  true,
		RunE:    func(cmd *cobra.Command, args []string) error { return dailyBackup(cmd, serviceDataDir, args[0]) },
	}
}

func dailyBackup(cmd *cobra.Command, dataDir, dir string) error {
	ctx := cmd.Context()
	stage, err := awaitNode(ctx, dataDir, 5*time.Second, snapshots.Stage.Ready)
	if err != nil {
		return err
	}
	// A node that has lost its data creates a new cluster, which must not replace the backup of the old one.
	file := filepath.Join(dir, stage.Cluster+".backup")
	payloads, err := withBackup(cmd, file, true, func(b *snapshots.Backup) (bool, error) { return b.WriteWhatFits(ctx, dataDir) })
	if err == nil {
		err = snapshots.RecordBackup(ctx, dataDir)
	}
	if err != nil {
		if _, unreported := snapshots.ReportDaily(ctx, dataDir, replica.DailyBackup{Error: text.Clip(err.Error(), 300)}); unreported != nil {
			cli.PrintWarning(cmd, "the backup failed, and redflag status may not show this, because the failure could not be reported to the node: "+cli.Plain(unreported))
		}
		return err
	}
	if _, err := snapshots.ReportDaily(ctx, dataDir, replica.DailyBackup{File: file, NoPayloads: !payloads}); err != nil {
		return err
	}
	return cli.Printf(cmd, "wrote %s\n", file)
}

// awaitNode announces the daily backup to the node of dataDir until done accepts the answer. It fails when the node has been
// silent for nodePatience.
func awaitNode(ctx context.Context, dataDir string, every time.Duration, done func(snapshots.Stage) bool) (snapshots.Stage, error) {
	lastSeen := time.Now()
	for {
		stage, err := snapshots.AnnounceDaily(ctx, dataDir)
		switch {
		case err == nil && done(stage):
			return stage, nil
		case err == nil:
			lastSeen = time.Now()
		case time.Since(lastSeen) > nodePatience:
			return stage, api.Errorf(api.CodeUnavailable, "the node does not answer: %v", err).WithHint(readNodeLog)
		}
		select {
		case <-ctx.Done():
			return stage, ctx.Err()
		case <-time.After(every):
		}
	}
}
