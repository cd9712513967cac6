package rollouts

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

// newAgentsAction completes cmd as a command that creates a rollout of one kind other
// than an install.
func newAgentsAction(cmd *cobra.Command, kind api.Kind) *cobra.Command {
	req := api.CreateRolloutRequest{Kind: kind}
	var to []string
	var watch, yes, force bool
	var plan planFlags
	cmd.Args = cli.ExactArgs()
	if kind.NeedsArtifact() {
		cmd.Args = cli.ExactArgs("ARTIFACT")
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var err error
		if req.Selector, err = selectTo(to); err != nil {
			return err
		}
		if req.Plan, err = plan.plan(); err != nil {
			return err
		}
		req.Plan.Force = force
		if kind.NeedsArtifact() {
			req.Artifact = args[0]
		}
		if kind.NeedsVersion() && req.Version == "" {
			return cli.WrongUsage(errors.New("missing --version\n  next: redflag artifacts lists the published versions"))
		}
		if req.ID == "" {
			req.ID = "r-" + ulid.Make().String()
		}
		if err := confirmReboot(cmd, req, to, yes); err != nil {
			return err
		}
		return startRollout(cmd, req, watch)
	}
	f := cmd.Flags()
	if kind.NeedsVersion() {
		f.StringVar(&req.Version, "version", "", "version to run")
	}
	f.StringArrayVar(&to, "to", nil, cli.ToHelp)
	f.BoolVar(&watch, "watch", false, watchHelp)
	f.StringVar(&req.ID, "rollout-id", "", rolloutIDHelp)
	if kind == api.KindReboot {
		f.BoolVar(&yes, "yes", false, yesRebootHelp)
		f.BoolVar(&force, "force", false, "reboot even if a disk will ask for a passphrase, nothing will start a service again, or a program inhibits the shutdown")
	}
	plan.add(cmd)
	return cmd
}

const yesRebootHelp = "do not ask for confirmation before several machines reboot"

// confirmReboot asks before a rollout that reboots several machines.
func confirmReboot(cmd *cobra.Command, req api.CreateRolloutRequest, to []string, yes bool) error {
	if req.Kind != api.KindReboot || yes {
		return nil
	}
	var affected api.AgentSummary
	if err := cli.Do(cmd, http.MethodGet, "/v1/agent-counts?"+url.Values{"select": to}.Encode(), nil, &affected); err != nil {
		return err
	}
	if affected.Agents < 2 {
		return nil
	}
	return cli.Confirm(cmd, false, fmt.Sprintf("Reboot %d machines?", affected.Agents), "no machine was rebooted")
}

// NewAgentsCollectLogs returns "agents collect-logs".
func NewAgentsCollectLogs() *cobra.Command {
	return newAgentsAction(&cobra.Command{
		Use:   "collect-logs",
		Short: "Collect diagnostics from agents",
		Long: `Collect diagnostics from agents.

Each agent writes the state of its process, readiness, journal and artifacts and its
last 200 lines in the systemd journal to its log, at most 64 KiB of each, and sends
them to its node. Nothing about other programs is collected. To collect from any one
agent, see redflag pools run collect_logs.`,
		Example: `  redflag agents collect-logs --to agent:kiosk-17 --watch
  redflag logs --correlation ID                   # the correlation id that the first command prints`,
	}, api.KindCollectLogs)
}

// NewAgentsReboot returns "agents reboot".
func NewAgentsReboot() *cobra.Command {
	return newAgentsAction(&cobra.Command{
		Use:   "reboot",
		Short: "Reboot machines, and wait until they are up again",
		Long: `Reboot machines, and wait until they are up again.

Only agents that run with --allow-reboot obey, in their own maintenance window and
while no process holds the package manager's lock. A command reboots a machine at most
once, and succeeds when the agent polls after the next boot. As in any rollout, a canary
goes first, and at most half of a site is down at a time. The command asks before several
machines reboot.

A machine that would not come back as it is stays up, and says why; --force overrules that.
Such a machine counts as kept back, as does one that may not reboot, and holds up no other.`,
		Example: `  redflag agents reboot --to label:role=till --gate power --watch`,
	}, api.KindReboot)
}

// NewAgentsRun returns "agents run".
func NewAgentsRun() *cobra.Command {
	return newAgentsAction(&cobra.Command{
		Use:   "run ARTIFACT",
		Short: "Run a signed script bundle on machines, without installing it",
		Long: `Run a signed script bundle on machines, without installing it.

The bundle (redflag publish --type exec) contains a program called run. It needs the
operator's signature and a command of the cluster, as an install does. The agent
verifies the bundle before each run, runs it once, and refuses versions older than the
one that it last installed or ran. redflag commands show and the agent's log have the
output.`,
		Example: `  redflag publish ./clean.tar --name clean --version 1 --type exec
  redflag agents run clean --version 1 --to region:eu-west --watch`,
	}, api.KindRunModule)
}
