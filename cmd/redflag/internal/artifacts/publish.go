package artifacts

import (
	"archive/tar"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/keys"
	"redflag/publish"
	"redflag/trust/signing"
)

func isDirectory(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// packedPayload packs a directory into a tar archive in a temporary directory of its own,
// and returns the path of other payloads unchanged.
func packedPayload(path string) (file string, packed bool, err error) {
	if !isDirectory(path) {
		return path, false, nil
	}
	whole, err := filepath.Abs(path) // "." has no name of its own
	if err != nil {
		return "", false, fmt.Errorf("pack %s: %w", path, err)
	}
	dir, err := os.MkdirTemp("", "redflag-publish-")
	if err != nil {
		return "", false, fmt.Errorf("pack %s: %w", path, err)
	}
	// The name is signed. It is always the same, so that the same directory can be
	// published again.
	out, err := os.Create(filepath.Join(dir, filepath.Base(whole)+".tar"))
	if err != nil {
		return "", false, errors.Join(fmt.Errorf("pack %s: %w", path, err), os.RemoveAll(dir))
	}
	w := tar.NewWriter(out)
	if err := errors.Join(w.AddFS(os.DirFS(path)), w.Close(), out.Close()); err != nil {
		_ = os.RemoveAll(dir)
		return "", false, api.Errorf(api.CodeInvalid, "cannot pack %s: %v", path, err).
			WithHint("make sure that the directory contains only readable files, directories and links, or publish an archive instead")
	}
	return out.Name(), true, nil
}

const publishLong = `Sign a payload and distribute it to every region.

This command hashes the file, uploads it to one node, and signs it with the keys in
--keys. The nodes of the other regions then fetch it over the swarm, one copy per
region. Agents install it only when a rollout commands it. If the node fails before another
one has the file, the command uploads the file again, unless --no-wait has ended it by then.

The signature covers how agents install the payload. --type is one of file (the
default), archive (tar, tar.gz, tar.zst or zip), deb, exec (an archive with scripts: pre,
install, verify, commit, rollback), compose (a Compose project, see docs/operations/compose.md),
self (the agent's own binary) or module (an update module on the machine, see
docs/operations/modules.md). If a --check does not pass within
--check-within after the install, the agent rolls back to the previous version.
--check unit:NAME restarts that service, and requires it to stay up for 20 seconds.
--restart restarts a service that has no such check. A machine also rolls back if the
install cuts it off from the nodes. With --no-rollback nothing ever undoes the version.

For Windows there are msi and exe (a setup program), see docs/operations/windows.md. For
devices with two system partitions there are rauc and swupdate, see docs/operations/devices.md.

The signature also covers --os, --arch, --hardware, --min-installed and --label. All
other machines refuse the payload, even if an attacker controls the cluster. A Debian
package and the agent's binary are signed for their own architecture.

A directory is packed into a tar archive first, and installed as --type archive unless
you name another type.

Archives lose their owners, setuid bits and extended attributes, unless you publish them
with --preserve. In any case only the owner of an installed file can write to it.

If it makes downloads smaller, the payload is compressed with zstd, and deltas from the
newest earlier versions are published with it. They are smallest between uncompressed
files, and usually small between .tar.gz, .tar.xz, .deb and .rpm files.

With --role you sign as a delegated role (redflag keys delegate), with the keys of that
role in --keys. Nodes and agents reject payloads outside the role's patterns.

If more than one key must sign, the payload is uploaded and the metadata staged: pass the
staged directory to the next signer (redflag keys sign), and send it to the cluster when
enough keys have signed (redflag keys push).`

// publishFlags are the flags of "redflag publish".
type publishFlags struct {
	name, version, keys, role string
	how                       InstallFlags
	only                      forFlags
	coding                    codingFlags
	noWait                    bool
}

func newPublishCommand() *cobra.Command {
	var p publishFlags
	cmd := &cobra.Command{
		Use:   "publish FILE|DIRECTORY",
		Short: "Sign and upload your own software, so that it can be rolled out",
		Long:  publishLong,
		Example: `  redflag publish ./app-1.4.0.bin --name app --version 1.4.0
  redflag publish ./app-1.5.0.bin --name app --version 1.5.0 --zstd 11 --delta-from 1.3.0 --delta-from 1.4.0
  redflag publish ./shop --name shop --version 2 --check unit:shop.service
  redflag publish ./site --name site --version 7 --check http:http://127.0.0.1/healthz
  redflag publish ./agent_2.1_amd64.deb --name agent --version 2.1 --type deb --check unit:agent.service --check-within 2m
  redflag publish ./compose.yaml --name shop --version 12 --type compose --check http:http://127.0.0.1:8080/healthz
  redflag publish ./app-1.6.0.bin --name app --version 1.6.0 --role app --keys ./dev
  redflag publish ./7z2409-x64.exe --name 7zip --version 24.9 --type exe --args /S --product "7-Zip *"
  redflag publish ./gateway-8.raucb --name system --version 8 --type rauc --check tcp:127.0.0.1:1883
  redflag publish ./fw-3.bin --name fw --version 3 --os linux --arch arm64 --hardware gateway-2 --min-installed 2.1`,
		Args: cli.ExactArgs("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error { return p.run(cmd, args[0]) },
	}
	f := cmd.Flags()
	f.StringVar(&p.name, "name", "", "name of the artifact")
	f.StringVar(&p.version, "version", "", "version of the artifact, such as 1.4.0; agents refuse to install an older version than they have")
	f.StringVar(&p.keys, "keys", keys.DefaultDir(), "directory of the signing keys")
	f.StringVar(&p.role, "role", "", "delegated role to sign as (default: targets)")
	f.BoolVar(&p.noWait, "no-wait", false, "do not wait until every node has the payload")
	p.how.add(f)
	p.only.add(f)
	p.coding.add(f)
	_ = cmd.MarkFlagRequired("name")
	_ = cmd.MarkFlagRequired("version")
	keys.AddPassphraseFlags(cmd)
	cli.AddClientFlags(cmd)
	cli.AddJSONFlag(cmd)
	return cmd
}

// run publishes the file or directory at arg.
func (p *publishFlags) run(cmd *cobra.Command, arg string) error {
	source, clean, err := p.how.bundle(cmd.Context(), p.name, arg)
	if err != nil {
		return err
	}
	defer clean()
	path, packed, err := packedPayload(source)
	if err != nil {
		return err
	}
	if packed {
		defer func() { _ = os.RemoveAll(filepath.Dir(path)) }()
		if p.how.Kind == string(api.InstallFile) {
			p.how.Kind = string(api.InstallArchive)
		}
	}
	install, err := p.how.Install()
	if err != nil {
		return err
	}
	client, err := cli.Connect(cmd)
	if err != nil {
		return err
	}
	if err := keys.CheckSigner(cmd.Context(), client, p.keys, p.role); err != nil {
		return err
	}
	repo, err := signing.Open(p.keys, keys.Options(cmd))
	if err != nil {
		return err
	}
	if err := p.coding.complete(cmd, client); err != nil {
		return err
	}
	bar := cli.NewBar(cmd.ErrOrStderr())
	var restarts []string
	publisher := &publish.Publisher{
		Client: client, Keys: repo, Dir: p.keys, Role: p.role, Level: p.coding.level, DeltaFrom: p.coding.from, Deltas: p.coding.deltas, For: p.only.machines(),
		Warn:     func(message, next string) { cli.Warn(cmd, message, next) },
		Installs: func(how *api.Install) { restarts = how.Services() },
		Progress: func(step publish.Step, done, total int64) {
			bar.Update(string(step), done, total)
		},
	}
	send := func() (api.Artifact, error) {
		defer bar.Done()
		return publisher.File(api.WithCorrelation(cmd.Context(), ""), path, p.name, p.version, install)
	}
	a, err := send()
	if err == nil && !p.noWait {
		a, err = awaitNodes(cmd, client, a, send)
	}
	if err != nil {
		return err
	}
	if cli.WantsJSON(cmd) {
		return cli.PrintJSON(cmd.OutOrStdout(), a)
	}
	length, sum := a.Content()
	return cli.Printf(cmd, "published %s %s: %s%s, sha256 %s\n%s  next: redflag rollout create %s --version %s --to all\n",
		a.Name, a.Version, api.Bytes(length), downloadSizes(a), sum, restartLine(restarts), a.Name, a.Version)
}

// restartLine names the services that a version restarts, or is empty.
func restartLine(services []string) string {
	if len(services) == 0 {
		return ""
	}
	return "  machines restart " + strings.Join(services, ", ") + " after the install\n"
}
