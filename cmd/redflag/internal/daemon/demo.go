package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/demo"
	"redflag/cmd/redflag/internal/rollouts"
	"redflag/node/dashboard"
)

type demoFlags struct {
	demo.Options
	once, keep, noScan bool
}

func newDemoCommand() *cobra.Command {
	var o demoFlags
	cmd := &cobra.Command{
		Use:     "demo",
		GroupID: "run",
		Short:   "Run a whole mesh on this machine and roll out a payload",
		Long: `Run a whole mesh on this machine and roll out a payload.

Three regions with one node each and twelve agents start as separate processes
in a temporary directory. The payload (this binary, or --payload) is signed,
published and rolled out with a rate limit. The summary counts an agent as
installed only if the file on its disk is the published one.

One agent then lists the updates that this machine is missing, if it has apt, dnf or
zypper. The scan reads the package lists as they are, and changes nothing.

The four agents of a region are a site. One site then gets a second version as a delta, and a
monthly data cap that it has nearly used up. The summary shows each site's data usage.

As root on Linux, with the commands ip, tc and nft, the agents of a site
are behind a router with NAT and share one link, in networks of
their own. The summary says how often the payload crossed that link. Without
these commands all processes are on loopback.

With --chaos the leader is killed in the middle of the rollout, and one agent in
the middle of its download; the agent restarts and resumes the download.

Exit code 0 means that every agent installed exactly the published bytes and,
with --chaos, that the leader and an agent were killed.`,
		Example: `  redflag demo
  redflag demo --once --json --chaos`,
		Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error { return runDemo(cmd, o) },
	}
	f := cmd.Flags()
	f.StringVar(&o.Payload, "payload", "", "file to roll out (default: this binary)")
	f.StringVar(&o.Limit, "limit", "48mbit", "rate limit of each agent, and of each node's upload")
	f.BoolVar(&o.Chaos, "chaos", false, "kill the leader and one agent during the rollout")
	f.BoolVar(&o.once, "once", false, "exit after the summary")
	f.BoolVar(&o.keep, "keep", false, "keep the directory with data and logs")
	f.BoolVar(&o.noScan, "no-scan", false, "do not list the updates that this machine is missing")
	f.BoolVar(&o.Debug, "debug", false, "write debug logs in every process")
	cli.AddJSONFlag(cmd)
	return cmd
}

func runDemo(cmd *cobra.Command, o demoFlags) (err error) {
	limit, err := api.ParseRate(o.Limit)
	if err != nil {
		return cli.Usagef("--limit: %w", err)
	}
	o.Limit = limit.String()
	if o.Exe, err = os.Executable(); err != nil {
		return err
	}
	if o.Payload == "" {
		o.Payload = o.Exe
	}
	if o.Dir, err = os.MkdirTemp("", "redflag-demo-"); err != nil {
		return err
	}
	started, out := time.Now(), cmd.ErrOrStderr()
	o.Say = func(format string, args ...any) {
		fmt.Fprintf(out, "%6.1fs  %s\n", time.Since(started).Seconds(), fmt.Sprintf(format, args...))
	}
	o.Connect, o.Draw = cli.NewClient, rollouts.NewRegionScreen(os.Stderr).Draw
	ctx := api.WithCorrelation(cmd.Context(), "")
	mesh, err := demo.Start(ctx, o.Options)
	defer func() {
		mesh.Stop()
		if o.keep || (err != nil && !errors.Is(err, context.Canceled)) {
			o.Say("data and logs are kept in %s", o.Dir)
			return
		}
		err = errors.Join(err, os.RemoveAll(o.Dir))
	}()
	if err != nil {
		return err
	}
	s, err := mesh.RollOut(ctx)
	if err == nil && s.OK(o.Chaos) {
		if !o.noScan {
			err = mesh.ScanHost(ctx)
		}
		if err == nil {
			err = mesh.ShowSites(ctx, &s)
		}
	}
	if err != nil {
		return err
	}
	if cli.WantsJSON(cmd) {
		err = cli.PrintJSONLine(cmd.OutOrStdout(), s)
	} else {
		s.Print(cmd.OutOrStdout(), o.Chaos)
	}
	if err != nil {
		return err
	}
	if !o.once {
		printDemoNext(out, mesh)
		<-ctx.Done()
		o.Say("stopping")
	}
	if !s.OK(o.Chaos) {
		return cli.ExitWith(cli.ExitFailed)
	}
	return nil
}

func printDemoNext(out io.Writer, m *demo.Mesh) {
	pages := "not in this binary; to include the dashboard, install Node.js 22.12 or later and run make build"
	if dashboard.Built() {
		pages = fmt.Sprintf("%s (to sign in, paste the content of the file %s into that page)", m.API(), m.CredentialFile())
	}
	fmt.Fprintf(out, `
The demo keeps running until you press Ctrl-C.
Dashboard: %[1]s
In another terminal:
  export REDFLAG_CREDENTIAL=%[2]s REDFLAG_KEYS=%[3]s
  %[4]s agents
  %[4]s patches
  %[4]s sites
  %[4]s sites show %[7]s
  %[4]s swarm show demo
  %[4]s rollout create %[5]s --version %[8]s --to region:us-east --dry-run
  echo "hello from 1.1.0" > %[6]s/hello.txt
  %[4]s publish %[6]s/hello.txt --name %[5]s --version 1.1.0
  %[4]s rollout create %[5]s --version 1.1.0 --to region:eu-west --watch
  %[4]s rollout create %[5]s --rollback --to region:eu-west --watch
Logs of every process are in %[6]s
`, pages, m.CredentialFile(), m.KeysDir(), m.Exe, demo.Artifact, m.Dir, demo.MeteredSite, demo.NextVersion)
}
