package patches

import (
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/rollouts"
	"redflag/policy"
)

func newPoliciesCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "policies",
		Short: "List, pause and resume the policies that patch on a schedule",
		Long: `List, show, pause and resume the policies that patch on a schedule.

A policy is a file on the computer that has the timer; redflag patches setup writes one. Each run
reports to the cluster, with the file's text. To change a policy, edit its file on that computer.`,
		Example: "  redflag policies\n  redflag policies show monthly",
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.Show(cmd, "/v1/policies", func(all []api.PolicyStatus) error {
				return rollouts.PrintPolicies(cmd.OutOrStdout(), all, time.Now())
			})
		},
	}
	cli.AddClientFlags(cmd)
	cli.AddJSONFlag(cmd)
	for _, sub := range []*cobra.Command{newPoliciesShow(), newPoliciesPause(), newPoliciesResume(), newPoliciesRemove()} {
		cli.AddJSONFlag(sub)
		cmd.AddCommand(sub)
	}
	return cmd
}

func policyPath(name string) string { return "/v1/policies/" + url.PathEscape(name) }

func newPoliciesPause() *cobra.Command {
	var req api.PausePolicyRequest
	cmd := &cobra.Command{
		Use:   "pause NAME",
		Short: "Stop a policy from approving updates, until you resume it",
		Long: `Stop a policy from approving updates, until you resume it.

Its timer then signs no patch set and creates no rollout, not even a catch-up for a new machine.
No package is blocked, and no run fails. Rollouts that are under way go on, and you can still
approve updates by hand. A date that passes during the pause waits for the resume.

An event reminds you once the pause is a week old and a date waits.`,
		Example: `  redflag policies pause monthly --reason "stocktaking until Friday"`,
		Args:    cli.ExactArgs("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.Send(cmd, http.MethodPost, policyPath(args[0])+"/pause", req, func(api.PolicyStatus) error {
				name := cli.Plain(args[0])
				fmt.Fprintf(cmd.OutOrStdout(), "The policy %s is paused, and approves nothing. No package is blocked.\n", name)
				fmt.Fprintln(cmd.OutOrStdout(), "Rollouts that are under way go on: redflag upcoming shows them.")
				return cli.Printf(cmd, "  next: redflag policies resume %s\n", name)
			})
		},
	}
	cmd.Flags().StringVar(&req.Reason, "reason", "", "why the policy is paused, for colleagues and auditors")
	return cmd
}

func newPoliciesResume() *cobra.Command {
	return &cobra.Command{
		Use:   "resume NAME",
		Short: "Let a paused policy approve updates again",
		Long: `Let a paused policy approve updates again.

If a date has passed during the pause, the timer's next run makes up for it, within an hour.`,
		Example: "  redflag policies resume monthly",
		Args:    cli.ExactArgs("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.Send(cmd, http.MethodPost, policyPath(args[0])+"/resume", nil, func(p api.PolicyStatus) error {
				return cli.Printf(cmd, "The policy %s is no longer paused. %s\n", cli.Plain(args[0]), afterResume(&p))
			})
		},
	}
}

func afterResume(p *api.PolicyStatus) string {
	hasNext := len(p.Next) > 0
	if p.Result == string(policy.Paused) || hasNext && p.Next[0].Before(time.Now()) {
		return "A date has passed, so the timer's next run approves what is missing, and the canaries may change within an hour."
	}
	if hasNext {
		return "Its next date is " + cli.LocalTime(p.Next[0]) + "."
	}
	return "Its next date is not known."
}

func newPoliciesRemove() *cobra.Command {
	return &cobra.Command{
		Use:   "remove NAME",
		Short: "Make the cluster forget a policy whose timer is gone",
		Long: `Make the cluster forget a policy whose timer is gone.

The cluster forgets the policy's text and its pause, and resolves its events. This does not stop a
timer: if one still has the file, it goes on, and reports the policy again. To end a policy, delete
its file, and the timer's next run tells the cluster.

To continue the policy on another computer, do not remove it: run redflag patches setup there.`,
		Example: "  redflag policies remove monthly",
		Args:    cli.ExactArgs("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.Send(cmd, http.MethodDelete, policyPath(args[0]), nil, func(struct{}) error {
				return cli.Printf(cmd, "The cluster has forgotten the policy %s. If a timer still has its file, that timer goes on, also after a pause.\n", cli.Plain(args[0]))
			})
		},
	}
}
