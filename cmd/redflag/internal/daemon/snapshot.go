package daemon

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/consensus"
	"redflag/consensus/state"
	"redflag/internal/base/durable"
	"redflag/node/snapshots"
)

func newSnapshotCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "snapshot",
		Short: "Save or restore only the cluster's database, without its files",
		Long: `Save, inspect and restore the replicated state.

A snapshot contains nodes, agents, tokens, artifacts, signed metadata, rollouts,
commands, settings, operators and the audit log. It does not contain payloads, logs or
archived commands: those are in the data directory of each node. The cluster's keys in it
are encrypted; to restore them you need the directory identity/ of a node of the same
cluster. redflag backup saves all of this in one file.`,
		Example: "  redflag snapshot save /backup/redflag.snapshot && redflag snapshot inspect /backup/redflag.snapshot",
	}
	cmd.AddCommand(newSnapshotSave(), newSnapshotInspect(), newSnapshotRestore())
	return cmd
}

func newSnapshotSave() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "save FILE",
		Short: "Save the state of a running node (admins only)",
		Long: `Save the state of a running node.

Any node can save the state, even without a leader. FILE is replaced only when the new
snapshot is complete and its checksums match. Only its owner can read it, because it
contains the hashes of all tokens.`,
		Example: "  redflag snapshot save /backup/redflag.snapshot",
		Args:    cli.ExactArgs("FILE"),
		RunE:    func(cmd *cobra.Command, args []string) error { return saveSnapshot(cmd, args[0]) },
	}
	cli.AddClientFlags(cmd)
	cli.AddJSONFlag(cmd)
	return cmd
}

func saveSnapshot(cmd *cobra.Command, path string) (err error) {
	if err := cli.MayReplace(path, "a snapshot", "RFSNAP"); err != nil {
		return err
	}
	client, err := cli.Connect(cmd)
	if err != nil {
		return err
	}
	tmp, err := durable.CreateBeside(path, 0o600)
	if errors.Is(err, fs.ErrNotExist) {
		return api.Errorf(api.CodeInvalid, "the directory %s does not exist", filepath.Dir(path)).WithHint("create the directory: mkdir -p %s", filepath.Dir(path))
	}
	if err != nil {
		return fmt.Errorf("save snapshot: %w", err)
	}
	defer func() {
		_ = tmp.Close()
		if err != nil {
			_ = os.Remove(tmp.Name())
		}
	}()
	bar := cli.NewBar(cmd.ErrOrStderr())
	defer bar.Done()
	ctx := api.WithCorrelation(cmd.Context(), "")
	err = client.Download(ctx, "/v1/snapshot", func(body io.Reader, size int64) error {
		if size > consensus.MaxSnapshotFile {
			return api.Errorf(api.CodeTooLarge, "nothing was saved, because the snapshot has %d bytes, more than the limit of %s", size, api.Bytes(consensus.MaxSnapshotFile))
		}
		if err := tmp.Truncate(0); err != nil { // the client retries with another node
			return err
		}
		_, err := io.Copy(&counting{to: io.NewOffsetWriter(tmp, 0), report: func(done int64) { bar.Update("saving", done, size) }},
			io.LimitReader(body, consensus.MaxSnapshotFile+1)) // OpenSnapshot refuses a longer one
		return err
	})
	if err == nil {
		err = tmp.Sync()
	}
	if err != nil {
		return err
	}
	info, err := tmp.Stat()
	if err != nil {
		return err
	}
	s, err := consensus.OpenSnapshot(tmp, info.Size(), func(done, total int64) { bar.Update("checking", done, total) })
	if err != nil {
		return api.Errorf(api.CodeUnavailable, "the node sent an invalid snapshot: %v", err).WithHint("nothing was saved; try again")
	}
	if err := tmp.Close(); err != nil {
		return err
	}
	if err := durable.Rename(tmp.Name(), path); err != nil {
		return err
	}
	return printSnapshot(cmd, path, s)
}

// counting reports the number of bytes written.
type counting struct {
	to     io.Writer
	done   int64
	report func(done int64)
}

func (c *counting) Write(b []byte) (int, error) {
	n, err := c.to.Write(b)
	c.done += int64(n)
	c.report(c.done)
	return n, err
}

func newSnapshotInspect() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "inspect FILE",
		Short:   "Verify a snapshot file and show its contents, without a cluster",
		Example: "  redflag snapshot inspect /backup/redflag.snapshot --json",
		Args:    cli.ExactArgs("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			bar := cli.NewBar(cmd.ErrOrStderr())
			f, s, err := snapshots.OpenSnapshot(args[0], func(done, total int64) { bar.Update("checking", done, total) })
			bar.Done()
			if err != nil {
				return err
			}
			return errors.Join(printSnapshot(cmd, args[0], s), f.Close())
		},
	}
	cli.AddJSONFlag(cmd)
	return cmd
}

// snapshotReport is the JSON output of snapshot save and inspect.
type snapshotReport struct {
	File string `json:"file"`
	consensus.SnapshotHeader
	Epoch    uint64            `json:"epoch"`
	Size     int64             `json:"size"`
	SHA256   string            `json:"sha256"`
	Verified bool              `json:"checksum_verified"`
	TakenAt  time.Time         `json:"taken_at"` // the leader's last tick in it
	Rows     int               `json:"rows"`
	Bytes    int64             `json:"bytes"`
	Kinds    []state.KindCount `json:"kinds"`
}

func printSnapshot(cmd *cobra.Command, path string, s *consensus.SnapshotFile) error {
	r := snapshotReport{
		File: path, SnapshotHeader: s.Header, Epoch: state.EpochOf(s.Header.Index), Size: s.Size, SHA256: hex.EncodeToString(s.SHA256),
		Verified: true, TakenAt: s.Info.TakenAt, Rows: s.Info.Rows, Bytes: s.Info.Bytes, Kinds: s.Info.Kinds,
	}
	out := cmd.OutOrStdout()
	if cli.WantsJSON(cmd) {
		return cli.PrintJSON(out, r)
	}
	fmt.Fprintf(out, "%s\n  cluster %s, written by %s at %s\n  contains all changes to the cluster's database up to log index %d (Raft term %d, epoch %d)\n  %s, checksum verified: sha256 %s\n\n",
		r.File, r.ClusterID, r.NodeID, cli.Stamp(r.WrittenAt), r.Index, r.Term, r.Epoch, api.Bytes(r.Size), r.SHA256)
	var rows [][]string
	for _, k := range r.Kinds {
		if k.Rows > 0 {
			rows = append(rows, []string{k.Kind, strconv.Itoa(k.Rows), api.Bytes(k.Bytes).String()})
		}
	}
	return cli.PrintTable(out, "", []string{"KIND", "ROWS", "SIZE"}, rows)
}
