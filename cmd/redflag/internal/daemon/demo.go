package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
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
	once, keep bool
}

func newDemoCommand() *cobra.Command {
	var o demoFlags
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Try RedFlag with a small fleet on this computer",
		Long: `Run a whole mesh on this machine and roll out a payload.

Three regions with one node each and twelve agents start as separate processes in a temporary
directory. The four agents of a region are a site. The demo has four chapters, and takes up to
two minutes:

  1. The payload (this binary, or --payload) is signed and rolled out. The agents share the
     download, under a rate limit.
  2. One site gets a second version as a delta.
  3. The leader is killed. The other nodes elect a new one, and roll out a small program.
  4. A bad version of that program fails its health check on the canary (the machine that goes
     first), which rolls back. The rollout halts, and no other machine gets that version.

One agent then lists the updates that this machine is missing, if it has apt, dnf or zypper. The
scan reads the package lists as they are, and changes nothing. One site gets a monthly data cap
that it has nearly used up, and the summary shows each site's data usage.

Without --once the demo keeps running, and prints a link that signs you in to its dashboard.
Press Enter for a new link. Before that, the other agents scan too, the pool runs a task, a node
fetches a file into its package cache, and a rollout is planned for tonight.

As root on Linux, with the commands ip, tc and nft, the agents of a site
are behind a router with NAT and share one link, in networks of
their own. The summary says how often the payload crossed that link. Without
these commands all processes are on loopback.

With --chaos the leader is also killed in the middle of the first rollout, and one agent in
the middle of its download; the agent restarts and resumes the download.

The demo checks the files on the agents' disks. Exit code 0 means that every agent installed
exactly the published bytes, that the bad version ran only on the canary and is gone from it
and, with --chaos, that the leader and an agent were killed during the first rollout.`,
		Example: `  redflag demo
  redflag demo --once --json --chaos`,
		Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error { return runDemo(cmd, o) },
	}
	f := cmd.Flags()
	f.StringVar(&o.Payload, "payload", "", "file to roll out (default: this binary)")
	f.StringVar(&o.Limit, "limit", "48mbit", "rate limit of each agent, and of each node's upload")
	f.BoolVar(&o.Chaos, "chaos", false, "kill the leader and one agent during the first rollout")
	f.BoolVar(&o.once, "once", false, "exit after the summary")
	f.BoolVar(&o.keep, "keep", false, "keep the directory with data and logs")
	f.BoolVar(&o.NoScan, "no-scan", false, "do not list the updates that this machine is missing")
	f.BoolVar(&o.Debug, "debug", false, "write debug logs in every process")
	cli.AddJSONFlag(cmd)
	return cmd
}

func runDemo(cmd *cobra.Command, o demoFlags) (err error) {
	limit, err := cli.RateFlag("--limit", o.Limit, false, func(text string) { cli.PrintWarning(cmd, text) })
	if err != nil {
		return err
	}
	o.Limit = limit.String()
	if o.Exe, err = os.Executable(); err != nil {
		return err
	}
	if o.Payload == "" {
		o.Payload = o.Exe
	}
	temp, err := filepath.Abs(os.TempDir())
	if err != nil {
		return err
	}
	if o.Dir, err = os.MkdirTemp(temp, "redflag-demo-"); err != nil {
		return err
	}
	o.Stays = !o.once
	started, out := time.Now(), cmd.ErrOrStderr()
	o.Say = func(format string, args ...any) {
		fmt.Fprintf(out, "%6.1fs  %s\n", time.Since(started).Seconds(), fmt.Sprintf(format, args...))
	}
	o.Heading = func(format string, args ...any) { fmt.Fprintf(out, "\n%s\n", fmt.Sprintf(format, args...)) }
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
	s, err := mesh.Tell(ctx)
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
		serveDemoDashboard(ctx, cmd, mesh)
		<-ctx.Done()
		o.Say("stopping")
	}
	if !s.OK(o.Chaos) {
		return cli.ExitWith(cli.ExitFailed)
	}
	return nil
}

func printDemoNext(out io.Writer, m *demo.Mesh) {
	fmt.Fprintf(out, `
The demo keeps running until you press Ctrl-C. The logs of every process are in %[1]s
In another terminal:
  export REDFLAG_CREDENTIAL=%[2]s REDFLAG_KEYS=%[3]s
  %[4]s status
  %[4]s sites
  %[4]s rollout show %[5]s
  echo hello > %[1]s/hello.txt
  %[4]s publish %[1]s/hello.txt --name hello --version 1.0.0
  %[4]s rollout create hello --version 1.0.0 --to region:eu-west --watch

`, m.Dir, m.CredentialFile(), m.KeysDir(), m.Exe, demo.BadRollout)
}

// serveDemoDashboard serves the dashboard until ctx ends. The demo goes on without one.
func serveDemoDashboard(ctx context.Context, cmd *cobra.Command, m *demo.Mesh) {
	out := cmd.ErrOrStderr()
	if !dashboard.Built() {
		fmt.Fprintln(out, "This binary has no dashboard. To include it, install Node.js 22.12 or later and run make build.")
		return
	}
	fmt.Fprint(out, "Dashboard: ")
	if err := m.ServeDashboard(ctx, cmd.InOrStdin(), cli.Raw(out)); err != nil && ctx.Err() == nil {
		fmt.Fprintln(out, "it could not be started:", err)
	}
}
