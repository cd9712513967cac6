package rollouts

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/policy"
)

// printPolicies prints the standing policies below other output, if there are any.
func printPolicies(out io.Writer, policies []api.PolicyStatus, now time.Time) error {
	if len(policies) == 0 {
		return nil
	}
	fmt.Fprintln(out)
	return PrintPolicies(out, policies, now)
}

// PrintPolicies prints a table of policies, and then their problems.
func PrintPolicies(out io.Writer, policies []api.PolicyStatus, now time.Time) error {
	const none = "No policy has reported to the cluster. To patch on a schedule: redflag patches setup"
	var rows [][]string
	for _, p := range policies {
		next := "-"
		if i := slices.IndexFunc(p.Next, now.Before); i >= 0 {
			next = cli.LocalTime(p.Next[i])
		}
		last := cli.LocalTime(p.LastRun)
		if _, pending := policy.FirstRun(&p, now); pending {
			last = "-"
		}
		rows = append(rows, []string{p.Name, cli.OrDash(p.Selector.String()), last, policyResult(&p), next})
	}
	if err := cli.PrintTable(out, none, []string{"POLICY", "MACHINES", "LAST RUN", "RESULT", "NEXT DATE"}, rows); err != nil {
		return err
	}
	for _, p := range policies {
		if state, pending := policy.FirstRun(&p, now); pending {
			p.Warnings = []api.PolicyProblem{state}
		}
		printPolicyProblems(out, &p)
	}
	return nil
}

// noChangesText promises no quiet time while a first run can start a rollout.
func noChangesText(u *api.Upcoming) string {
	for _, p := range u.Policies {
		if _, pending := policy.FirstRun(&p, u.From); pending && p.Pause == nil {
			return "The first run of the policy " + cli.Plain(p.Name) + " will decide which machines change."
		}
	}
	return "No machine changes in the period shown, which ends " + cli.LocalTime(u.Until) + "."
}

var dateResults = map[string]string{
	"quiet":     "no update was missing",
	"blocked":   "only blocked updates were missing",
	"unchanged": "earlier patch sets already contain all updates",
	"not_due":   "nothing is due",
}

func policyResult(p *api.PolicyStatus) string {
	switch {
	case !p.Missed.IsZero():
		return "missed " + cli.LocalTime(p.Missed)
	case p.Silent:
		return "no run for over a week"
	case p.Failure.Message != "":
		return "failed"
	case p.Pause != nil:
		return "paused"
	case p.Result == string(policy.Paused):
		return "resumed; a date is due"
	case p.Result == "rolled_out":
		return strings.TrimSpace("started " + p.Set)
	}
	return cli.OrDash(cmp.Or(dateResults[p.Result], p.Result))
}

func printPolicyProblems(out io.Writer, p *api.PolicyStatus) {
	var missing api.PolicyProblem
	if p.Silent || !p.Missed.IsZero() {
		missing = api.PolicyProblem{Message: "the timer that runs this policy has not reported an expected run, so new updates may not be getting approved", Hint: "redflag events says what to check"}
	}
	var paused, doubled api.PolicyProblem
	if p.Pause != nil {
		paused = api.PolicyProblem{Message: p.Pause.String(), Hint: "to patch again: redflag policies resume " + p.Name}
	}
	if p.OtherTimer != nil {
		doubled = api.PolicyProblem{Message: "two timers run it: " + p.Timer().String() + " and " + p.OtherTimer.String(), Hint: "redflag events says how to end one"}
	}
	for _, problem := range append([]api.PolicyProblem{paused, doubled, missing, p.Failure, p.LeftOut}, p.Warnings...) {
		if problem.Message != "" {
			fmt.Fprintln(out, cli.Plain(p.Name+": "+problem.Message))
		}
		if problem.Hint != "" {
			fmt.Fprintln(out, "  next:", cli.Plain(problem.Hint))
		}
	}
}
