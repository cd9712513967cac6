package rollouts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/p2p/contentstore"
	"redflag/stick"
)

// stickResult is what redflag stick prints.
type stickResult struct {
	Machines int      `json:"machines"`
	Files    int      `json:"files"`
	Bytes    int64    `json:"bytes"`
	LeftOut  []string `json:"left_out"`

	rollouts int
	written  map[string]bool // by SHA-256
}

func newStickCommand() *cobra.Command {
	var rollout string
	var to []string
	cmd := &cobra.Command{
		Use:   "stick DIR",
		Short: "Write a rollout's files to a USB stick, for an offline update",
		Long: `Write an offline update to a USB stick, or to any folder. It has the files that the selected
machines need for a rollout: its payload, the lists and packages of a patch set, and the layers
of public images. At the site, redflag agent import on any one machine gives the files to all,
without using the site's link or its monthly data cap.

Without --rollout, it writes what the machines need for all unfinished rollouts. A machine
uses the files only once it has its command, which comes over the link: a warning names the
machines that have none yet.

Repeat the command to add further rollouts, to go on after an interruption, or to replace
damaged files. FAT32 will do. The stick has no key, and cannot make a machine install
anything, but whoever finds it can read the payloads. The exit code is 1 if a file is left out.`,
		Example: "  redflag stick /media/stick --to label:site=aurora\n  redflag stick /media/stick --rollout r-01K9 --to label:site=aurora",
		Args:    cli.ExactArgs("DIR"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if _, err := selectTo(to); err != nil {
				return err
			}
			client, err := cli.Connect(cmd)
			if err != nil {
				return err
			}
			ctx := api.WithCorrelation(cmd.Context(), "")
			loads, err := loadsFor(ctx, cmd, client, rollout, to)
			if err != nil {
				return err
			}
			result := stickResult{LeftOut: []string{}, rollouts: len(loads), written: map[string]bool{}}
			for _, l := range loads {
				bar := cli.NewBar(cmd.ErrOrStderr())
				err := result.write(ctx, client, stick.Folder{Dir: args[0]}, &l, bar)
				bar.Done()
				if err != nil {
					return err
				}
				warnOfUnsent(ctx, cmd, client, &l, to)
			}
			return result.print(cmd, args[0])
		},
	}
	cmd.Flags().StringVar(&rollout, "rollout", "", "ID of the rollout, or the name of an artifact to use its latest rollout (default: all unfinished rollouts)")
	cmd.Flags().StringArrayVar(&to, "to", nil, cli.ToHelp)
	cli.AddClientFlags(cmd)
	cli.AddJSONFlag(cmd)
	return cmd
}

// write adds the files of one rollout to a folder.
func (r *stickResult) write(ctx context.Context, client *api.Client, folder stick.Folder, l *stickLoad, bar *cli.Bar) error {
	files := &l.files
	r.Machines = max(r.Machines, files.Machines)
	r.LeftOut = append(r.LeftOut, files.LeftOut...)
	label := stick.Label{Artifact: l.rollout.Artifact, Version: l.rollout.Version}
	if err := os.MkdirAll(folder.Dir, 0o755); err != nil {
		return api.Errorf(api.CodeInvalid, "cannot write to the USB stick: %v", err).WithHint("name a folder on a mounted USB stick")
	}
	var all []api.Content
	var total int64
	for _, c := range slices.Concat(files.Payloads, files.Contents) {
		if err := c.Validate(); err != nil { // its SHA-256 becomes a path
			return err
		}
		if !slices.ContainsFunc(all, func(o api.Content) bool { return o.SHA256 == c.SHA256 }) {
			all, total = append(all, c), total+c.Size
		}
	}
	progress := bar.Sum("write", total)
	for i, c := range all {
		label.Files = append(label.Files, c.SHA256)
		var unwritten error
		write := func(r io.Reader) error {
			progress.Next(0)
			unwritten = folder.Write(c, io.TeeReader(r, progress))
			return unwritten
		}
		var err error
		switch {
		case folder.Has(c, progress):
		case i < len(files.Payloads):
			err = client.Download(ctx, "/v1/payloads/"+c.SHA256, func(r io.Reader, _ int64) error { return write(r) })
		default:
			err = stick.Fetch(ctx, client, c, write)
		}
		if _, local := errors.AsType[*fs.PathError](unwritten); local {
			return api.Errorf(api.CodeInvalid, "cannot write to the USB stick: %v", unwritten).WithHint("the files need %s; make sure that the stick is writable and has enough room, then repeat the command", api.Bytes(total))
		}
		switch code := api.CodeOf(err); {
		case err == nil && r.written[c.SHA256]:
		case err == nil:
			r.written[c.SHA256] = true
			r.Files, r.Bytes = r.Files+1, r.Bytes+c.Size
		case ctx.Err() == nil && (code == api.CodeNotFound || client.Do(ctx, http.MethodGet, "/v1/nodes", nil, nil) == nil): // the node can give the others
			r.LeftOut = append(r.LeftOut, fmt.Sprintf("%s: %v", cmp.Or(contentstore.ItemOf(c).Name, c.SHA256), err))
		default:
			return err
		}
		progress.Next(c.Size)
	}
	if len(all) == 0 {
		return nil
	}
	if err := folder.AddLabel(label); err != nil {
		return api.Errorf(api.CodeInvalid, "cannot write to the USB stick: %v", err).WithHint("make sure that the stick is writable and has enough room, then repeat the command")
	}
	return nil
}

func (r *stickResult) print(cmd *cobra.Command, dir string) error {
	for _, why := range r.LeftOut {
		cli.PrintWarning(cmd, "left out: "+why)
	}
	err := cli.Print(cmd, r, func(r *stickResult) error {
		if r.rollouts == 0 {
			return cli.Printf(cmd, "nothing was written: no unfinished rollout has files for these machines\n")
		}
		if r.Files == 0 && len(r.LeftOut) == 0 {
			return cli.Printf(cmd, "nothing was written: these machines need no files for the rollout\n")
		}
		return cli.Printf(cmd, "%s now has %s (%s) for %s\n  next, on one machine of the site: sudo redflag agent import DIR\n",
			dir, cli.Counted(r.Files, "file"), api.Bytes(r.Bytes), cli.Counted(r.Machines, "machine"))
	})
	if err == nil && len(r.LeftOut) > 0 {
		return errors.New("the stick is not complete: the files named in the warnings above were left out\n  next: you can still use the stick. The machines will download the missing files if they fit within the monthly data cap")
	}
	return err
}
