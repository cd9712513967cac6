package rollouts

import (
	"net/http"
	"net/url"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

// newRolloutSteer returns the commands that steer a rollout.
func newRolloutSteer() []*cobra.Command {
	var reason string
	pause := rolloutAction("pause ID", "Pause a rollout, also a finished one: no further machine begins to install its version",
		"  redflag rollout pause r-01K9 --reason \"store opens\"\n  redflag rollout pause app --reason \"error rate\"", "pause",
		func(string) any { return api.ChangeRolloutRequest{Reason: reason} })
	pause.Flags().StringVar(&reason, "reason", "", "reason, shown with the rollout")
	resume := rolloutAction("resume ID", "Resume a paused or halted rollout, or let the sites of a running one go on without their broken machines",
		"  redflag rollout resume r-01K9", "resume", func(string) any { return api.ChangeRolloutRequest{} })
	abort := rolloutAction("abort ID", "Abort a rollout for good, also a finished one: machines keep what they have, and no further one gets its version",
		"  redflag rollout abort r-01K9", "cancel", func(string) any { return nil })
	abort.Aliases = []string{"cancel"}
	abort.Long = abort.Short + `.

This also aborts the other rollouts of the version, within the scope of the rollout's creator. It spares
earlier ones that have finished, and those that were created while this one was stopped, and names them.` + blocksHelp
	pause.Long = pause.Short + `.

ID can also be the name of an artifact. That pauses the rollouts of its newest version, and of each version
that has an unfinished rollout.` + blocksHelp
	resume.Long = resume.Short + `.

After a halt, this also resumes the other rollouts of the version that the halt has paused.

For a patch set, this unblocks the package versions that its stop has blocked, for all sets and policies.
That also works after an abort, a rollback or a withdrawal; the rollout itself then stays aborted.`
	sayReleased(resume)

	back := api.RollbackRequest{}
	var plan planFlags
	var to []string
	var now bool
	rollback := rolloutAction("rollback ID", "Abort a rollout, and return all agents that have its version to the previous version",
		"  redflag rollout rollback r-01K9 --watch\n  redflag rollout rollback r-01K9 --to agent:kiosk-17\n  redflag rollout rollback r-01K9 --wave 10% --success-threshold 95", "rollback",
		func(string) any { return &back })
	plan.add(rollback)
	askBeforeUninstall(rollback, &back)
	rollback.Long = `Abort a rollout, and return all agents that have its version to the previous version.

This includes agents that got the version later, and those that turn up with it after the rollback,
for example because they were off. An agent that never had the previous version downloads it. Where no
earlier version is known, agents keep what they have. "redflag rollout show" lists the agents that
still have the version. If no agent can go back, the command is refused, and aborts nothing.

To roll back a Windows installer (msi or exe), machines run its uninstaller, which may delete the program's
data. The command names these machines and asks first, unless you pass --yes.

With --to, only those of the selected agents that have the version go back. The rollout then ends for
the selected agents, and goes on for its others.

The rollback keeps the rollout's --per-site and --per-label, unless you give others or --per-site 0.
It keeps nothing else of its plan, such as its --window. A machine that the version has broken goes back
at once. The others wait for their maintenance windows, unless you pass --now. A reboot always waits
for the window, and the machine keeps its turn until then.` + blocksHelp
	rollback.Flags().StringVar(&back.ID, "rollout-id", "", rolloutIDHelp)
	rollback.Flags().StringArrayVar(&to, "to", nil, "roll back only these machines: region:NAME, label:KEY=VALUE, agent:ID or all; may be repeated (default: the machines of the rollout)")
	rollback.Flags().BoolVar(&now, "now", false, "let all machines go back outside of their maintenance windows, and not only broken ones; a reboot still waits; needs the role admin")
	rollback.Flags().Bool("watch", false, watchHelp)
	rollback.PreRunE = func(*cobra.Command, []string) (err error) {
		if back.ID == "" {
			back.ID = "r-" + ulid.Make().String()
		}
		if len(to) > 0 {
			selector, err := api.ParseSelector(to...)
			if err != nil {
				return err
			}
			back.Selector = &selector
		}
		back.Plan, err = plan.plan()
		back.Plan.AtOnce = now
		return err
	}
	again := api.RetryRequest{}
	retry := rolloutAction("retry ID", "Repeat a rollout on all agents on which it failed, as a new rollout",
		"  redflag rollout retry r-01K9", "retry", func(string) any { return again })
	retry.Flags().StringVar(&again.ID, "rollout-id", "", rolloutIDHelp)
	retry.Flags().BoolVar(&again.Anyway, "anyway", false, anywayHelp)
	retry.Flags().Bool("watch", false, watchHelp)
	retry.PreRun = func(*cobra.Command, []string) {
		if again.ID == "" {
			again.ID = "r-" + ulid.Make().String()
		}
	}
	return []*cobra.Command{pause, resume, abort, rollback, retry}
}

func rolloutAction(use, short, example, action string, body func(id string) any) *cobra.Command {
	return &cobra.Command{
		Use:     use,
		Short:   short,
		Example: example,
		Args:    cli.ExactArgs("ID"),
		RunE: cli.Connected(func(cmd *cobra.Command, client *api.Client, args []string) error {
			var r api.Rollout
			path := "/v1/rollouts/" + url.PathEscape(args[0]) + "/" + action
			if err := client.Do(api.WithCorrelation(cmd.Context(), ""), http.MethodPost, path, body(args[0]), &r); err != nil {
				return err
			}
			if watch, err := cmd.Flags().GetBool("watch"); err == nil && watch {
				return watchRollout(cmd, client, r.ID)
			}
			return Print(cmd, r)
		}),
	}
}
