package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"redflag/agent/fetch"
	"redflag/agent/fetch/local"
	"redflag/agent/host/service"
	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/stick"
)

// importResult is what redflag agent import prints.
type importResult struct {
	Files   int             `json:"files"`
	Bytes   int64           `json:"bytes"`
	Ignored []stick.Ignored `json:"ignored"`
	local.Imported

	taken      map[string]bool // by SHA-256
	unlabelled int
}

func newAgentImport() *cobra.Command {
	var dataDir string
	cmd := &cobra.Command{
		Use:   "import DIR",
		Short: "Import an offline update from a USB stick, for all machines of this site",
		Long: `Import an offline update from a USB stick, for all machines of this site.

DIR is a folder that redflag stick has written, or one up to three levels above it. The agent of
this machine copies its files, keeps them for 90 days, and passes them on in the local network.
They do not cross the site's link, or count towards its monthly data cap. Commands that wait for
them or are downloading them go on with them, and deltas to later versions build on them. The
output ends with what the site does with each version. Remove the stick afterwards, and leave this
machine on.

A stick cannot make a machine install anything: commands and signatures come from the
cluster. A damaged or foreign file is named and ignored, and the rest is used. The exit code
is 1 if a file was damaged, or did not fit. The command can be repeated.`,
		Example: "  sudo redflag agent import /media/stick",
		Args:    cli.ExactArgs("DIR"),
		RunE: func(cmd *cobra.Command, args []string) error {
			files, ignored, err := stick.Folder{Dir: args[0]}.List()
			if err != nil {
				return api.Errorf(api.CodeInvalid, "cannot read the USB stick: %v", err).WithHint("mount the stick, and pass the path of the folder that contains the update")
			}
			if len(files) == 0 {
				printIgnored(cmd, ignored)
				return api.Errorf(api.CodeNotFound, "nothing was imported, because the folder %s has no updates", args[0]).WithHint("pass the path of the folder that you created with redflag stick")
			}
			agent := local.New(fetch.Socket(dataDir))
			if _, err := agent.Limit(cmd.Context()); err != nil {
				return noAgent(dataDir, err)
			}
			result := importResult{Ignored: append([]stick.Ignored{}, ignored...), taken: map[string]bool{}}
			bar := cli.NewBar(cmd.ErrOrStderr())
			err = result.importAll(cmd.Context(), agent, files, bar)
			bar.Done()
			var ending error
			ctx, cancel := context.WithTimeout(context.WithoutCancel(cmd.Context()), time.Minute) // the site can use a part too
			defer cancel()
			var versions []local.Version
			versions, result.unlabelled = versionsOf(stick.LabelsOf(files), result.taken)
			result.Imported, ending = agent.EndImport(ctx, versions)
			printIgnored(cmd, result.Ignored)
			if err := cmp.Or(err, ending); err != nil {
				return err
			}
			return result.print(cmd)
		},
	}
	cmd.Flags().StringVar(&dataDir, "data-dir", service.DefaultDataDir, "data directory of the agent")
	cli.AddJSONFlag(cmd)
	return cmd
}

func noAgent(dataDir string, err error) error {
	hint := "start the agent, or name its data directory with --data-dir"
	if _, err := os.Stat(fetch.Socket(dataDir)); errors.Is(err, fs.ErrPermission) {
		hint = "put sudo in front of the command"
	}
	return api.Errorf(api.CodeUnavailable, "nothing was imported, because the agent with the data directory %s does not answer: %v", dataDir, err).WithHint("%s", hint)
}

func (r *importResult) importAll(ctx context.Context, agent *local.Agent, files []stick.File, bar *cli.Bar) error {
	var total int64
	for _, f := range files {
		total += f.Size
	}
	progress := bar.Sum("import", total)
	for _, f := range files {
		damage, err := importOne(ctx, agent, f, progress)
		switch progress.Next(f.Size); {
		case err != nil:
			return err
		case damage != "":
			r.Ignored = append(r.Ignored, stick.Ignored{Name: f.Name(), Reason: damage, Damaged: true})
		case !r.taken[f.SHA256]: // two folders can have the same file
			r.taken[f.SHA256] = true
			r.Files, r.Bytes = r.Files+1, r.Bytes+f.Size
		}
	}
	return nil
}

// versionsOf returns the versions to which imported files belong, and how many belong to none.
func versionsOf(labels []stick.Label, taken map[string]bool) (versions []local.Version, unlabelled int) {
	rest := maps.Clone(taken)
	for _, l := range labels {
		v := local.Version{Artifact: l.Artifact, Version: l.Version}
		for _, sum := range l.Files {
			delete(rest, sum)
			if taken[sum] {
				v.Files++
			}
		}
		v.Missing = len(l.Files) - v.Files
		if v.Files > 0 {
			versions = append(versions, v)
		}
	}
	return versions, len(rest)
}

// uses returns a line for each version, which says what its files are for.
func (r *importResult) uses() string {
	var b strings.Builder
	for _, v := range r.Versions {
		files := cli.Counted(v.Files, "file")
		if v.Missing > 0 {
			files += fmt.Sprintf(", %d missing", v.Missing)
		}
		fmt.Fprintf(&b, "%s %s (%s): %s\n", v.Artifact, v.Version, files, v.Status)
	}
	if r.unlabelled > 0 {
		fmt.Fprintf(&b, "%s came without the name of an update; no action is needed, because the agent finds files by their checksums when an update needs them\n", cli.Counted(r.unlabelled, "file"))
	}
	return b.String()
}

// importOne returns what is wrong with a file, or an error that concerns the others too.
func importOne(ctx context.Context, agent *local.Agent, f stick.File, progress io.Writer) (damage string, _ error) {
	c := api.Content{SHA256: f.SHA256, Size: f.Size}
	if c.Size == 0 {
		return "it is empty", nil
	}
	if has, err := agent.Renew(ctx, c); has || err != nil {
		return "", err
	}
	parts := f.Open()
	defer parts.Close()
	source := &watchedReader{Reader: io.TeeReader(parts, progress)}
	err := agent.Import(ctx, c, source)
	if unread := source.failed.Load(); unread != nil {
		return "it cannot be read: " + (*unread).Error(), nil
	}
	if e, ok := errors.AsType[*api.Error](err); ok && (e.Code == api.CodeInvalid || e.Code == api.CodeTooLarge) {
		return e.Message, nil
	}
	return "", err
}

// watchedReader tells the errors of a stick from those of the agent.
type watchedReader struct {
	io.Reader
	failed atomic.Pointer[error]
}

// Read implements io.Reader.
func (w *watchedReader) Read(b []byte) (int, error) {
	n, err := w.Reader.Read(b)
	if err != nil && !errors.Is(err, io.EOF) {
		w.failed.Store(&err)
	}
	return n, err
}

func printIgnored(cmd *cobra.Command, ignored []stick.Ignored) {
	for _, i := range ignored {
		cli.PrintWarning(cmd, fmt.Sprintf("%s is ignored: %s", i.Name, i.Reason))
	}
}

func (r *importResult) print(cmd *cobra.Command) error {
	err := cli.Print(cmd, r, func(r *importResult) error {
		return cli.Printf(cmd, "imported %s, %s; told %s of this site that they can copy the files from here\n%s", cli.Counted(r.Files, "file"), api.Bytes(r.Bytes), cli.Counted(r.Neighbours, "other machine"), r.uses())
	})
	if err == nil && slices.ContainsFunc(r.Ignored, func(i stick.Ignored) bool { return i.Damaged }) {
		return errors.New("some files could not be imported: they will be downloaded over the network instead, if the monthly data cap allows\n" +
			"  next: if the warnings above name damaged files, run redflag stick again and repeat the import; if a file did not fit, import the stick on a machine with more free disk space")
	}
	return err
}
