package artifacts

import (
	"bufio"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/keys"
	"redflag/publish"
	"redflag/trust"
	"redflag/trust/signing"
)

func newBundleCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "bundle",
		Short: "Transfer releases to an air-gapped cluster",
		Long: `Transfer releases to an air-gapped cluster.

A bundle is a tar file with signed metadata and payloads, and with the packages of patch
sets and the public images of Compose projects. It cannot be changed on the
way: import verifies it against the hash of the source cluster's first root, which
redflag keys status prints there. The imported payloads are then signed with the keys
of the destination cluster.`,
		Example: "  redflag bundle export release.tar --only app/1.4.0",
	}
	cmd.PersistentFlags().String("keys", keys.DefaultDir(), "directory of the signing keys")
	keys.AddPassphraseFlags(cmd)
	cli.AddClientFlags(cmd)
	cmd.AddCommand(newBundleExport(), newBundleImport())
	return cmd
}

func newBundleExport() *cobra.Command {
	var only []string
	cmd := &cobra.Command{
		Use:   "export FILE",
		Short: "Write metadata, payloads, packages and images of this cluster to a bundle",
		Example: `  redflag bundle export release.tar --only app/1.4.0 --only site/7
  redflag bundle export everything.tar`,
		Args: cli.ExactArgs("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			repo, client, err := keys.Open(cmd, signing.Options{})
			if err != nil {
				return err
			}
			bar := cli.NewBar(cmd.ErrOrStderr())
			var carried []trust.Target
			var contents []api.Content
			var leftOut []string
			err = writeFile(args[0], func(w io.Writer) (err error) {
				ctx := api.WithCorrelation(cmd.Context(), "")
				if carried, err = publish.Export(ctx, client, w, repo.First(), only, bar.Update); err == nil {
					contents, leftOut, err = publish.ExportContents(ctx, client, w, carried, bar.Update)
				}
				return err
			})
			bar.Done()
			if err != nil {
				return err
			}
			for _, why := range leftOut {
				cli.PrintWarning(cmd, why)
			}
			if cli.WantsJSON(cmd) {
				return cli.PrintJSON(cmd.OutOrStdout(), struct {
					Root     string         `json:"root"`
					Targets  []trust.Target `json:"targets"`
					Contents []api.Content  `json:"contents,omitempty"`
					LeftOut  []string       `json:"left_out,omitempty"`
				}{trust.RootHash(repo.First()), carried, contents, leftOut})
			}
			for _, t := range carried {
				fmt.Fprintf(cmd.OutOrStdout(), "%s, %s\n", t.Path, api.Bytes(t.Length))
			}
			if len(contents) > 0 {
				fmt.Fprintf(cmd.OutOrStdout(), "%s of packages and images\n", cli.Counted(len(contents), "file"))
			}
			return cli.Printf(cmd, "wrote %s\n  next, in the other cluster: redflag bundle import %s --root %s\n", args[0], args[0], trust.RootHash(repo.First()))
		},
	}
	cmd.Flags().StringSliceVar(&only, "only", nil, "only this payload, NAME/VERSION; may be repeated (default: all)")
	cli.AddJSONFlag(cmd)
	return cmd
}

// writeFile creates a new file with what write writes, and removes it after an error.
func writeFile(path string, write func(io.Writer) error) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return api.Errorf(api.CodeInvalid, "cannot write the bundle: %v", err).WithHint("choose a file that does not exist yet")
	}
	buf := bufio.NewWriterSize(f, 1<<20)
	err = write(buf)
	if err == nil {
		err = buf.Flush()
	}
	if err == nil {
		err = f.Sync() // users unplug the disk right after this command
	}
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		_ = os.Remove(path)
	}
	return err
}

func newBundleImport() *cobra.Command {
	var root, role string
	cmd := &cobra.Command{
		Use:   "import FILE",
		Short: "Verify a bundle and publish its payloads to this cluster",
		Long: `Verify a bundle and publish its payloads to this cluster.

Every file is verified against --root while it is read, before anything is signed.
An interrupted import can be repeated: payloads that are already published are skipped.`,
		Example: "  redflag bundle import release.tar --root 5f2c…",
		Args:    cli.ExactArgs("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			f, err := os.Open(args[0])
			if err != nil {
				return api.Errorf(api.CodeInvalid, "cannot read the bundle: %v", err)
			}
			defer f.Close()
			repo, err := signing.Open(keys.Dir(cmd), keys.Options(cmd))
			if err != nil {
				return err
			}
			client, err := cli.Connect(cmd)
			if err != nil {
				return err
			}
			bar := cli.NewBar(cmd.ErrOrStderr())
			p := &publish.Publisher{Client: client, Keys: repo, Dir: keys.Dir(cmd), Role: role, Progress: func(step publish.Step, done, total int64) {
				bar.Update(string(step), done, total)
			}}
			p.Warn = func(message, next string) { cli.Warn(cmd, message, next) }
			imported, err := p.Import(api.WithCorrelation(cmd.Context(), ""), f, root)
			bar.Done()
			if err != nil {
				return err
			}
			if cli.WantsJSON(cmd) {
				return cli.PrintJSON(cmd.OutOrStdout(), imported)
			}
			for _, a := range imported {
				fmt.Fprintf(cmd.OutOrStdout(), "published %s %s: %s, sha256 %s\n", a.Name, a.Version, api.Bytes(a.Length), a.SHA256)
			}
			_, err = fmt.Fprintln(cmd.OutOrStdout(), "  next: to install an imported version, run redflag rollout create NAME --version VERSION --to all")
			return err
		},
	}
	cmd.Flags().StringVar(&root, "root", "", "root hash of the cluster that exported the bundle; redflag keys status on that cluster prints the hash of its first root")
	cmd.Flags().StringVar(&role, "role", "", "delegated role of this cluster to sign as (default: targets)")
	_ = cmd.MarkFlagRequired("root")
	cli.AddJSONFlag(cmd)
	return cmd
}
