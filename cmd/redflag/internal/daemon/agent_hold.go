package daemon

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"redflag/agent/host/holds"
	"redflag/agent/host/service"
	"redflag/cmd/redflag/internal/cli"
)

const noOverrideHelp = "never change this machine while a hold or a hook blocks changes, even if the rollout was created with --override-holds-after"

func newAgentHold() *cobra.Command {
	var dataDir, reason string
	var duration time.Duration
	var release bool
	cmd := &cobra.Command{
		Use:   "hold",
		Short: "Keep RedFlag from changing this machine for a while, or list what holds it",
		Long: `Keep RedFlag from changing this machine for a while, or list what holds it.

While the machine is held, downloads continue, and installs and reboots wait. A change
that has begun is finished. The hold survives a reboot, and operators see its reason.
A rollout with --override-holds-after goes ahead at its deadline, unless the agent runs
with --no-override-holds.

An application holds the machine by locking a file in the folder holds of the data
directory, for as long as it must not be disturbed: flock DATA-DIR/holds/till.lock PROGRAM`,
		Example: `  sudo redflag agent hold --for 2h --reason "stocktaking"
  sudo redflag agent hold --release
  redflag agent hold`,
		Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			machine, set := holds.Of(dataDir), cmd.Flags().Changed("for")
			if err := machine.Check(); err != nil {
				return err
			}
			switch {
			case release && (set || reason != ""):
				return cli.Usagef("--release cannot be combined with --for or --reason")
			case release:
				err = machine.Release()
			case duration > 0:
				err = machine.Hold(duration, reason)
			case set || reason != "":
				return cli.Usagef("the hold was not set, because it needs a duration\n  next: add a duration, such as --for 2h")
			}
			if err != nil {
				return err
			}
			return printHolds(cmd, machine.Current())
		},
	}
	f := cmd.Flags()
	f.DurationVar(&duration, "for", 0, "how long to hold the machine, such as 2h; replaces any hold that was set earlier with this command")
	f.StringVar(&reason, "reason", "", "reason for the hold, which operators see")
	f.BoolVar(&release, "release", false, "end the hold now")
	f.StringVar(&dataDir, "data-dir", service.DefaultDataDir, "data directory of the agent")
	cli.AddJSONFlag(cmd)
	return cmd
}

func printHolds(cmd *cobra.Command, all []holds.Hold) error {
	if cli.WantsJSON(cmd) {
		return cli.PrintJSON(cmd.OutOrStdout(), append([]holds.Hold{}, all...))
	}
	if len(all) == 0 {
		return cli.Printf(cmd, "nothing holds this machine\n")
	}
	for _, h := range all {
		fmt.Fprintln(cmd.OutOrStdout(), "held by", h)
	}
	return nil
}
