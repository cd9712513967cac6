package patches

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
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
	shownReasons = 5 // for each cause
)

func newComplianceCommand() *cobra.Command {
	var selectors []string
	cmd := &cobra.Command{
		Use:     "compliance",
		GroupID: "operate",
		Short:   "Show how well machines keep up with security updates",
		Long: `Show how well machines keep up with security updates.

A machine is compliant if a scan of the last 8 days shows that it can see its security updates,
has them, and runs them. It counts under MISSING UPDATES (the status "lacking") if it still
needs an update or a reboot, and as unknown if it cannot see its updates. The causes follow the
table.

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
	printCaveats(w, c.Caveats)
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

// remedies says what to do about each cause.
var remedies = map[api.CaveatCause]string{
	api.CaveatNoScan:      "to scan the machines, run: redflag rollout create --kind scan --to all",
	api.CaveatScanFailed:  "repair the package manager, and scan again",
	api.CaveatNoSource:    "add the distribution's repository for security updates on the machine, and scan again",
	api.CaveatOldLists:    "if a repository reports an error, repair or remove that repository and scan again. If the error says that the release was renamed, run apt-get update --allow-releaseinfo-change on the machine. If there is no error, allow the repositories so that the machines can refresh the package lists: redflag mirror origins --allow-all",
	api.CaveatHeldLists:   "raise the site's monthly data cap (the setting site.monthly_limit), or run one scan that may exceed the cap: redflag rollout create --kind scan --urgent --to agent:NAME",
	api.CaveatFixed:       "change the machine's repositories to the current release",
	api.CaveatUnsupported: "upgrade the machine's operating system to a supported release",
	api.CaveatUnread:      "install the update. Or check that its repository is allowed, so that RedFlag can read in the changelog whether it is a security update: redflag mirror origins",
	api.CaveatUnjudged:    "install these updates. Or, to count every update from these repositories as a security update, run redflag settings set patches.security_sources=SOURCE,SOURCE and then scan again",
	api.CaveatKeptBack:    "remove what keeps the update back on the machine (such as an apt-mark hold), or record an exception: see redflag patches accept --help",
	api.CaveatRestart:     "reboot, and scan again",
}

func printCaveats(w io.Writer, groups []api.CaveatGroup) {
	for _, g := range groups {
		fmt.Fprintf(w, "\n%s: %s\n", cli.Plain(g.Cause.Words()), machines(g.Agents))
		for _, agent := range slices.Sorted(maps.Keys(g.Reasons))[:min(len(g.Reasons), shownReasons)] {
			fmt.Fprintf(w, "  %s: %s\n", agent, cli.Plain(g.Reasons[agent]))
		}
		if more := g.Agents - shownReasons; more > 0 {
			fmt.Fprintf(w, "  and %d more; redflag report lists all\n", more)
		}
		if next := remedies[g.Cause]; next != "" {
			fmt.Fprintln(w, "  next:", next)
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
