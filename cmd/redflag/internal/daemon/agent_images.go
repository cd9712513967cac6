package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"redflag/agent/fetch/images"
	"redflag/agent/fetch/loopback"
	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

func newAgentImages() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "images",
		Short: "Let Docker, Podman and containerd on this machine pull images through the mesh",
		Long: `Let Docker, Podman and containerd on this machine pull images through the mesh.

The names of images stay as they are. The engines ask the agent of this machine
first, which gets layers from peers or from a node of the region. If the agent
cannot provide a layer, the engines pull it from the registry, with their own credentials.`,
		Example: "  redflag agent images enable --dry-run\n  redflag agent images enable\n  redflag agent images disable",
	}
	cmd.AddCommand(newAgentImagesEnable(), newAgentImagesDisable())
	return cmd
}

// imagesFlags are the flags of enable and disable.
type imagesFlags struct {
	dataDir string
	chosen  map[images.Engine]*bool
	dryRun  bool
}

func (f *imagesFlags) add(cmd *cobra.Command) {
	f.chosen = map[images.Engine]*bool{}
	for _, engine := range images.Engines {
		f.chosen[engine] = cmd.Flags().Bool(string(engine), false, "only "+string(engine)+"; may be combined (default: every engine of this machine)")
	}
	cmd.Flags().StringVar(&f.dataDir, "data-dir", "/var/lib/redflag-agent", "data directory of the agent")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "print the files instead of writing them")
}

// engines returns the engines that the flags name, or else fallback.
func (f *imagesFlags) engines(fallback []images.Engine) []images.Engine {
	named := slices.DeleteFunc(slices.Clone(images.Engines), func(e images.Engine) bool { return !*f.chosen[e] })
	if len(named) > 0 {
		return named
	}
	return fallback
}

func newAgentImagesEnable() *cobra.Command {
	var f imagesFlags
	var addr, credentials string
	var registries []string
	var share bool
	cmd := &cobra.Command{
		Use:   "enable",
		Short: "Make the container engines pull images through the agent",
		Long: `Make the container engines pull images through the agent.

The command adds to the configuration of the engines, and changes nothing that somebody else
has written. If an engine cannot be configured, the others still are. Docker uses the agent for
images of Docker Hub, and for other registries if it uses the containerd image store. Podman,
with Skopeo and Buildah, needs a list of registries: --registry adds to it. At the end the
command asks Docker and Podman whether they use the agent as a registry mirror, and sends a
request to the agent. If you repeat the command without --listen or --registry, it keeps
their last values. A new --registry replaces those of earlier runs, so name all that you need.

With --credentials, private images come from the mesh too. Nodes get a token that reads one
repository for a few minutes. A registry without such tokens needs --share-passwords.`,
		Example: `  redflag agent images enable
  redflag agent images enable --podman --registry registry.example.org:5000
  redflag agent images enable --credentials /etc/redflag/docker/config.json
  redflag agent images enable --containerd --dry-run`,
		Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			engines := f.engines(images.Installed("/"))
			if len(engines) == 0 {
				return api.Errorf(api.CodeInvalid, "no container engine (Docker, Podman or containerd) was found on this machine").WithHint("to configure an engine before it is installed, pass its flag, such as --podman")
			}
			if share && credentials == "" {
				return cli.WrongUsage(errors.New("--share-passwords needs --credentials FILE"))
			}
			if err := f.recall(cmd, &addr, &registries); err != nil {
				return err
			}
			if credentials != "" && !f.dryRun {
				note, err := images.NameCredentials(f.dataDir, credentials, share)
				if err != nil {
					return err
				}
				if note != "" {
					fmt.Fprintln(cmd.OutOrStdout(), "note:", note)
				}
			}
			return f.enable(cmd, engines, addr, registries)
		},
	}
	f.add(cmd)
	cmd.Flags().StringVar(&addr, "listen", images.DefaultAddress, "loopback address at which the container engines reach the agent")
	cmd.Flags().StringVar(&credentials, "credentials", "", "file from docker login or podman login; the agent uses it to pull private images for everybody on this machine")
	cmd.Flags().BoolVar(&share, "share-passwords", false, "send nodes the password for registries that issue no short-lived tokens; use an account that can only read")
	cmd.Flags().StringSliceVar(&registries, "registry", nil, "additional registry to pull through the agent, for engines such as Podman that need each registry listed; may be repeated")
	return cmd
}

// recall gives --listen and --registry the values of the last run, unless the command line has them.
func (f *imagesFlags) recall(cmd *cobra.Command, addr *string, registries *[]string) error {
	if !cmd.Flags().Changed("listen") {
		last, err := loopback.Address(images.AddressFile(f.dataDir))
		if err != nil {
			return f.unreadable(cmd, "--listen", err)
		}
		*addr = cmp.Or(last, *addr)
	}
	if !cmd.Flags().Changed("registry") {
		last, err := images.AddedRegistries(f.dataDir)
		if err != nil {
			return f.unreadable(cmd, "--registry", err)
		}
		*registries = last
	}
	return nil
}

// unreadable explains that the last value of a flag cannot be read. A dry run needs no root, so it only warns.
func (f *imagesFlags) unreadable(cmd *cobra.Command, flag string, err error) error {
	remedy := flag
	if errors.Is(err, fs.ErrPermission) {
		if f.dryRun {
			cli.Warn(cmd, "only root can read the --listen and --registry of earlier runs, so this dry run leaves them out", "to include them, repeat the command with sudo")
			return nil
		}
		remedy = "sudo"
	}
	return fmt.Errorf("cannot read the %s of the last run: %s\n  next: repeat the command with %s", flag, err.Error(), remedy)
}

// enable configures each engine independently, and checks that the change took effect.
func (f *imagesFlags) enable(cmd *cobra.Command, engines []images.Engine, addr string, added []string) error {
	registries := slices.Concat(images.DefaultRegistries, added)
	slices.Sort(registries)
	registries = slices.Compact(registries)
	if !f.dryRun {
		if err := loopback.Enable(images.AddressFile(f.dataDir), addr); err != nil {
			return err
		}
	}
	out, configured := cmd.OutOrStdout(), false
	err := eachEngine(engines, func(engine images.Engine) error {
		p, err := images.Enable("/", engine, addr, registries)
		printNotes(out, p)
		if err == nil {
			err = f.apply(cmd.Context(), out, engine, p)
		}
		if err != nil || f.dryRun {
			return err
		}
		if configured = true; p.Incomplete {
			fmt.Fprintf(out, "%s is prepared, but its setup is not complete; the notes above say what is left to do\n", engine)
		} else if err = images.Confirm(cmd.Context(), engine, addr); err == nil {
			fmt.Fprintf(out, "%s pulls images through the agent\n", engine)
		}
		return err
	})
	if configured {
		err = cmp.Or(err, images.SetAddedRegistries(f.dataDir, added))
		fmt.Fprintln(out, "  next: on an operator's computer, allow the nodes to download from each registry, for example: redflag mirror origins --allow docker.io")
		if err := images.Probe(cmd.Context(), addr); err != nil {
			cli.Warn(cmd, fmt.Sprintf("the configuration is saved, but the agent does not answer at %s yet; until it does, images are pulled directly from the registries: %v", addr, err), "to see whether the agent is running: redflag agent status --data-dir "+f.dataDir)
		}
	}
	return err
}

// eachEngine calls change for all engines, even if it fails for some. It returns the last error,
// and prints the others.
func eachEngine(engines []images.Engine, change func(images.Engine) error) (last error) {
	for _, engine := range engines {
		if err := change(engine); err != nil {
			if last != nil {
				cli.Report(os.Stderr, last)
			}
			last = err
		}
	}
	return last
}

func newAgentImagesDisable() *cobra.Command {
	var f imagesFlags
	cmd := &cobra.Command{
		Use:     "disable",
		Short:   "Make the container engines pull images from the registries again",
		Example: "  redflag agent images disable\n  redflag agent images disable --docker",
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			engines := f.engines(images.Engines)
			if err := f.disable(cmd, engines); err != nil || f.dryRun {
				return err
			}
			return cli.Printf(cmd, "%s: images are now pulled directly from the registries\n", joined(engines))
		},
	}
	f.add(cmd)
	return cmd
}

// disable takes the agent out of the configuration of each engine.
func (f *imagesFlags) disable(cmd *cobra.Command, engines []images.Engine) error {
	addr, err := loopback.Address(images.AddressFile(f.dataDir))
	if err != nil {
		return err
	}
	err = eachEngine(engines, func(engine images.Engine) error {
		p, err := images.Disable("/", engine, cmp.Or(addr, images.DefaultAddress))
		if err != nil {
			return err
		}
		printNotes(cmd.OutOrStdout(), p)
		return f.apply(cmd.Context(), cmd.OutOrStdout(), engine, p)
	})
	if err != nil || f.dryRun || images.OthersMayPull("/", engines) {
		return err
	}
	return errors.Join(
		loopback.Disable(images.AddressFile(f.dataDir)),
		loopback.Disable(images.CredentialsFile(f.dataDir)),
		images.SetAddedRegistries(f.dataDir, nil),
	)
}

// apply makes the changes for an engine, or prints them.
func (f *imagesFlags) apply(ctx context.Context, out io.Writer, engine images.Engine, p images.Plan) error {
	if f.dryRun {
		for _, c := range p.Changes {
			if c.Text == nil {
				fmt.Fprintf(out, "delete %s\n", c.Path)
			} else {
				fmt.Fprintf(out, "write %s:\n%s\n", c.Path, c.Text)
			}
		}
		return nil
	}
	if engine == images.Docker {
		return p.ApplyToDocker(ctx, "/")
	}
	return p.Apply()
}

func printNotes(out io.Writer, p images.Plan) {
	for _, note := range p.Notes {
		fmt.Fprintln(out, "note:", note)
	}
}

func joined(engines []images.Engine) string {
	names := make([]string, len(engines))
	for i, e := range engines {
		names[i] = string(e)
	}
	return strings.Join(names, ", ")
}
