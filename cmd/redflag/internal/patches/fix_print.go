package patches

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/artifacts"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/rollouts"
	"redflag/policy"
)

var fixWords = map[policy.FixState]string{
	policy.FixMissing: "missing", policy.FixNotRunning: "installed, not running", policy.FixUnknown: "unknown", policy.FixRunning: "running",
}

func printAffected(out io.Writer, found *policy.Finding) error {
	var rows [][]string
	for _, m := range found.Machines {
		rows = append(rows, []string{m.Agent, fixWords[m.Fix], cli.OrDash(m.Detail)})
	}
	return cli.PrintTable(out, "No machine is affected.", []string{"MACHINE", "FIX", "DETAIL"}, rows)
}

// printStep shows all that an operator must know of a step before it starts.
func (x *fixFlags) printStep(cmd *cobra.Command, s *policy.Step) {
	out := cmd.ErrOrStderr()
	if s.Started {
		fmt.Fprintf(out, "\nContinuing with the rollout %s.\n", s.Rollout.ID)
		return
	}
	verb := "Install on"
	if s.Rollout.Kind == api.KindReboot {
		verb = "Reboot"
	}
	fmt.Fprintf(out, "\n%s %s, with %s:\n", verb, someOf(s.Agents), cli.Plain(sourceOfRules(s)))
	lines := []string{"order: " + cli.Plain(orderText(s))}
	if s.Rollout.Kind == api.KindInstall {
		lines = append(lines, "checks: "+checksText(s.Install), "reboot: "+rebootText(s))
	}
	if len(s.After) > 0 {
		lines = append(lines, "start: once "+strings.Join(s.After, ", ")+" has succeeded, so keep this command running, or repeat it then")
	}
	cli.PrintIndented(out, lines)
	x.printStepNotes(cmd, s)
}

// printStepNotes shows what follows the rules of a step. The dashboard shows it too.
func (x *fixFlags) printStepNotes(cmd *cobra.Command, s *policy.Step) {
	if s.Started {
		return
	}
	if s.Beside != "" {
		cli.PrintIndented(cmd.ErrOrStderr(), []string{"earlier rollout: " + s.Beside + " stays open until the machines' windows, and then finds nothing to do; do not abort it, because that would block the fix"})
	}
	if s.Draft != nil {
		x.Show(s.Draft, s.DryRun)
	}
	if s.Policy == "" {
		cli.Warn(cmd, "no policy was found for "+someOf(s.Agents), "if they have one, pass a copy of it: redflag patches fix CVE --file POLICY")
	}
	if len(s.After) == 0 { // the times are for a start now
		rollouts.PrintWaveTimes(cmd, x.Client, &s.Rollout)
	}
}

func sourceOfRules(s *policy.Step) string {
	switch {
	case s.File != "":
		return "the rules in " + s.File
	case s.FromSet != "":
		return "the rules of the signed set " + s.FromSet + ", which does not say what its policy excludes"
	}
	return "the default rules"
}

func orderText(s *policy.Step) string {
	plan := s.Plan
	if plan == nil {
		return "not known before the rollout starts"
	}
	order := rollouts.PlanText(plan)
	if len(s.Agents) == 1 {
		order = "one machine"
	} else if plan.HalfSite {
		order += "; half of each site at a time"
	}
	if plan.Soak > 0 {
		order += "; soak " + plan.Soak.String()
	}
	if plan.IgnoreWindows {
		order += "; for 24 hours without waiting for maintenance windows"
	}
	return order
}

func checksText(how *api.Install) string {
	var checks []string
	if how.CheckServices {
		checks = append(checks, artifacts.CheckServices)
	}
	for _, c := range how.Checks {
		checks = append(checks, string(c.Kind)+":"+c.Target)
	}
	text := cli.OrDash(strings.Join(checks, ", "))
	if how.Irreversible {
		text += "; no rollback"
	}
	return text
}

func rebootText(s *policy.Step) string {
	switch {
	case s.Install.Reboot == api.RebootAlways:
		return "always"
	case s.Install.Reboot != api.RebootIfNeeded:
		return "never, so the old code may go on running"
	case s.RebootForServices:
		return "if a package needs it, or a service still runs old code"
	}
	return "only if a package needs it, so services may go on running the old code"
}

// printWaits says when the machines of some rollouts will change, and how to have that sooner.
func (x *fixFlags) printWaits(cmd *cobra.Command, ids []string) {
	out := cmd.ErrOrStderr()
	fmt.Fprintf(out, "\nWaiting for %s. You can interrupt this command, and repeat it later.\n", strings.Join(ids, ", "))
	rollouts.PrintUpcomingOf(cmd, x.Client, ids)
	if !x.Now {
		fmt.Fprintln(out, "If a maintenance window is too late, an admin can repeat the command with --now.")
	}
}

// printResult shows the condition of each machine, and ends with what is left to do.
func printResult(out io.Writer, report *fixReport, subject string) error {
	managed := report.Selected - len(report.Unmanaged)
	if len(report.Unmanaged) > 0 {
		fmt.Fprintf(out, "Not checked, because RedFlag knows no package manager there: %s.\n", someOf(report.Unmanaged))
		if managed == 0 {
			return nil
		}
	}
	if len(report.Machines) == 0 {
		_, err := fmt.Fprintf(out, "None of %s is missing an update for %s.\n%s\n%s\n",
			machines(managed), subject, evidenceAge(report.OldestScan, report.OldestLists), provesNothing)
		return err
	}
	var rows [][]string
	var steps []string
	for _, m := range report.Machines {
		condition := "-"
		if m.Condition != nil {
			condition = m.Condition.String()
		}
		rows = append(rows, []string{m.Agent, fixWords[m.Fix], condition})
		if m.Fix == policy.FixUnknown {
			steps = append(steps, m.Agent+": "+m.Detail)
		}
		if m.Fix != policy.FixRunning && m.Condition != nil && m.Condition.Next != "" {
			steps = append(steps, m.Agent+": "+m.Condition.Next)
		}
	}
	fmt.Fprintln(out)
	if err := cli.PrintTable(out, "", []string{"MACHINE", "FIX", "CONDITION"}, rows); err != nil {
		return err
	}
	cli.PrintIndented(out, steps)
	if others := managed - len(report.Machines); others > 0 {
		fmt.Fprintf(out, "No update for it is missing on %s. %s\n", cli.Counted(others, "other machine"), evidenceAge(report.OldestScan, report.OldestLists))
	}
	_, err := fmt.Fprintln(out, verdict(report, subject))
	return err
}

func verdict(report *fixReport, subject string) string {
	if report.Fixed {
		return "The fix for " + subject + " is running on " + machines(len(report.Machines)) + "."
	}
	var left []string
	for _, state := range []policy.FixState{policy.FixMissing, policy.FixNotRunning, policy.FixUnknown} {
		if names := report.In(state); len(names) > 0 {
			left = append(left, fixWords[state]+" on "+someOf(names))
		}
	}
	if len(left) == 0 {
		left = report.Problems
	}
	next := "remove the cause, or wait for machines that are offline; then repeat the fix"
	if len(report.In(policy.FixNotRunning)) == len(report.Machines)-len(report.In(policy.FixRunning)) && len(report.Problems) == 0 {
		next = rollouts.RebootHint(report.In(policy.FixNotRunning))
	}
	return "The fix for " + subject + " is not complete: " + cli.Plain(strings.Join(left, "; ")) + ".\n  next: " + next
}
