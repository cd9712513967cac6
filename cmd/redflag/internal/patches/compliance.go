package patches

import (
	"cmp"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

const (
	trendWidth   = 30 // characters
	shownOverdue = 20
	shownReasons = 5 // for each condition
)

func newComplianceCommand() *cobra.Command {
	var selectors []string
	cmd := &cobra.Command{
		Use:   "compliance",
		Short: "Show how well machines keep up with security updates",
		Long: `Show how well machines keep up with security updates.

A machine is compliant if a scan of the last 8 days shows that it can see its security updates,
has them, and runs them. It counts under MISSING UPDATES (the status "lacking") if it still
needs an update or a reboot, and as unknown if it cannot see its updates. The machines'
conditions follow the table, with their causes.

TREND is the compliant share over the period, today on the right; --json has each day.
FIXED counts the security updates that machines have installed in the period, and MEDIAN
and 95% say how long these had been missing.

"redflag report" writes the details of a month for auditors.`,
		Example: `  redflag compliance
  redflag compliance --by label:ring --days 30 --limit-days 3`,
		Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			q := queryOfFlags(cmd, selectors, "by", "days", "limit-days")
			return cli.Show(cmd, "/v1/compliance?"+q.Encode(), func(c api.Compliance) error {
				return printCompliance(cmd.OutOrStdout(), strings.TrimPrefix(cmd.Flag("by").Value.String(), "label:"), c)
			})
		},
	}
	cmd.Flags().Int("days", 90, "length of the period that ends today")
	addComplianceFlags(cmd, &selectors)
	return cmd
}

func addComplianceFlags(cmd *cobra.Command, selectors *[]string) {
	cmd.Flags().String("by", "region", "group machines by region or by label:KEY")
	cmd.Flags().Int("limit-days", 0, "days after which a missing security update is overdue (default: the setting events.security_after)")
	cmd.Flags().StringArrayVar(selectors, "select", nil, cli.SelectHelp)
	cli.AddClientFlags(cmd)
	cli.AddJSONFlag(cmd)
}

func printCompliance(w io.Writer, by string, c api.Compliance) error {
	var rows [][]string
	for _, g := range c.Groups {
		rows = append(rows, complianceRow(cmp.Or(g.Name, "(none)"), g))
	}
	if len(rows) > 1 {
		rows = append(rows, complianceRow("(all)", c.Total))
	}
	header := []string{strings.ToUpper(by), "MACHINES", "COMPLIANT", "MISSING UPDATES", "OVERDUE", "UNKNOWN", "FIXED", "MEDIAN", "95%", "TREND"}
	if err := cli.PrintTable(w, "No machine is selected.", header, rows); err != nil {
		return err
	}
	printConditions(w, c.Conditions)
	if len(c.Overdue) == 0 {
		return nil
	}
	rows = nil
	for _, a := range c.Overdue[:min(len(c.Overdue), shownOverdue)] {
		rows = append(rows, []string{a.Agent, a.Region, strconv.Itoa(a.Packages), cli.Ago(a.Since)})
	}
	fmt.Fprintf(w, "\nMachines that have been missing security updates for longer than the limit of %d days (%d of %d shown; redflag report lists all):\n", c.LimitDays, len(rows), c.Total.Overdue)
	return cli.PrintTable(w, "", []string{"AGENT", "REGION", "SECURITY", "SINCE"}, rows)
}

// printConditions names the first machines of each condition. Machines with the same next step share a line for it.
func printConditions(w io.Writer, groups []api.ConditionGroup) {
	for _, g := range groups {
		fmt.Fprintf(w, "\n%s: %s\n", cli.Plain(g.Code.Words()), machines(g.Agents))
		if g.Code == api.ConditionUpToDate || g.Code == api.ConditionRevoked {
			continue
		}
		shown := g.Examples[:min(len(g.Examples), shownReasons)]
		for i, m := range shown {
			fmt.Fprintf(w, "  %s: %s\n", cli.Plain(m.Agent), cli.Plain(m.Cause))
			if isShared := i+1 < len(shown) && shown[i+1].Next == m.Next; m.Next != "" && !isShared {
				fmt.Fprintln(w, "  next:", cli.Plain(m.Next))
			}
		}
		if more := g.Agents - len(shown); more > 0 {
			fmt.Fprintf(w, "  and %d more: redflag agents --condition %s\n", more, cli.Plain(g.Code))
		}
	}
}

func complianceRow(name string, g api.ComplianceGroup) []string {
	took := func(seconds int64) string {
		if g.Fixed.Count == 0 {
			return "-"
		}
		return strings.TrimSuffix(cli.Ago(time.Now().Add(-time.Duration(seconds)*time.Second)), " ago")
	}
	return []string{
		name, strconv.Itoa(g.Agents), fmt.Sprintf("%v %%", g.Percent()), strconv.Itoa(g.Lacking), strconv.Itoa(g.Overdue), strconv.Itoa(g.Unknown),
		strconv.Itoa(g.Fixed.Count), took(g.Fixed.MedianSeconds), took(g.Fixed.P95Seconds), trend(g.Days),
	}
}

// trend draws the share of compliant machines on evenly spaced days, ending with the last day.
func trend(days []api.ComplianceDay) string {
	bars := []rune("▁▂▃▄▅▆▇█")
	out := make([]rune, min(len(days), trendWidth))
	for i := range out {
		out[i] = bars[int(days[(i+1)*len(days)/len(out)-1].Percent())*(len(bars)-1)/100]
	}
	return string(out)
}
