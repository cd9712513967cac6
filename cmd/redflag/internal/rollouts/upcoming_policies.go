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
)

// printPolicies prints the standing policies, if there are any, and then their problems.
func printPolicies(out io.Writer, policies []api.PolicyStatus, now time.Time) error {
	if len(policies) == 0 {
		return nil
	}
	var rows [][]string
	for _, p := range policies {
		next := "-"
		if i := slices.IndexFunc(p.Next, now.Before); i >= 0 {
			next = cli.LocalTime(p.Next[i])
		}
		rows = append(rows, []string{p.Name, cli.OrDash(p.Selector.String()), cli.LocalTime(p.LastRun), policyResult(&p), next})
	}
	fmt.Fprintln(out)
	if err := cli.PrintTable(out, "", []string{"POLICY", "MACHINES", "LAST RUN", "RESULT", "NEXT DATE"}, rows); err != nil {
		return err
	}
	for _, p := range policies {
		printPolicyProblems(out, &p)
	}
	return nil
}

var dateResults = map[string]string{
	"quiet":     "no update was missing",
	"blocked":   "only blocked updates were missing",
	"unchanged": "running sets had it all",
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
	case p.Result == "rolled_out":
		return strings.TrimSpace("rolled out " + p.Set)
	}
	return cli.OrDash(cmp.Or(dateResults[p.Result], p.Result))
}

func printPolicyProblems(out io.Writer, p *api.PolicyStatus) {
	var missing api.PolicyProblem
	if p.Silent || !p.Missed.IsZero() {
		missing = api.PolicyProblem{Message: "its timer does not report", Hint: "redflag events says what to check"}
	}
	for _, problem := range append([]api.PolicyProblem{missing, p.Failure, p.LeftOut}, p.Warnings...) {
		if problem.Message != "" {
			fmt.Fprintln(out, cli.Plain(p.Name+": "+problem.Message))
		}
		if problem.Hint != "" {
			fmt.Fprintln(out, "  next:", cli.Plain(problem.Hint))
		}
	}
}
