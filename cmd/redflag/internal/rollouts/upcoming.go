package rollouts

import (
	"cmp"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/text"
)

// namedInRow is the number of machines that a row names.
const namedInRow = 2

func newUpcomingCommand() *cobra.Command {
	var to []string
	var within time.Duration
	cmd := &cobra.Command{
		Use:   "upcoming",
		Short: "Show what will change or reboot, and what waits for a person",
		Long: `Show which machines will change or reboot, and what waits for a person.

Times are in this computer's zone, or that of TZ. No machine changes before its time unless an
operator acts. "after" means that a download, a hold, a concurrency limit, an earlier wave, a
gate or the machine's link can make it later.

Standing policies follow, with their last run, its result and their next date. Runs that have
no news report once a day.`,
		Example: "  redflag upcoming\n  redflag upcoming --within 7d --to label:site=berlin\n  redflag upcoming --within 7d --csv >week.csv",
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.Show(cmd, "/v1/upcoming?"+url.Values{"select": to, "within": {within.String()}}.Encode(), func(u api.Upcoming) error {
				if cli.WantsCSV(cmd) {
					return printUpcomingCSV(cmd.OutOrStdout(), &u)
				}
				if err := printUpcoming(cmd.OutOrStdout(), &u); err != nil {
					return err
				}
				return printPolicies(cmd.OutOrStdout(), u.Policies, u.From)
			})
		},
	}
	cli.AddClientFlags(cmd)
	cli.AddJSONFlag(cmd)
	cmd.Flags().StringArrayVar(&to, "to", nil, cli.SelectHelp)
	cmd.Flags().DurationVar(&within, "within", 24*time.Hour, "how far to look ahead, such as 12h or 7d")
	cli.AddCSVFlag(cmd)
	return cmd
}

// waitingText returns what a rollout waits for, with its time in the operator's zone.
func waitingText(r *api.Rollout) string {
	return strings.Replace(r.Waiting, r.Wait.In(time.UTC), r.Wait.In(time.Local), 1)
}

func printUpcoming(out io.Writer, u *api.Upcoming) error {
	var notes cli.Footnotes
	defer notes.Print(out)
	var rows [][]string
	for _, c := range u.Changes {
		rows = append(rows, append([]string{whenText(&c, u.From)}, changeCells(&c, &notes)...))
	}
	header := []string{"WHEN", "SITE", "MACHINES", "CHANGE", "REBOOT", "NOTE"}
	if err := cli.PrintTable(out, noChangesText(u), header, rows); err != nil {
		return err
	}
	if u.Later > 0 {
		fmt.Fprintf(out, "not shown: %s that cannot start before %s; to look further ahead, use a longer --within\n", cli.Counted(u.Later, "change"), cli.LocalTime(u.Until))
	}
	if len(u.Stopped) == 0 {
		return nil
	}
	rows = nil
	for _, c := range u.Stopped {
		rows = append(rows, changeCells(&c, &notes))
	}
	fmt.Fprintln(out, "\nWaiting for a person:")
	return cli.PrintTable(out, "", header[1:], rows)
}

func whenText(c *api.UpcomingChange, now time.Time) string {
	switch {
	case c.Wait == nil:
		return "under way"
	case !c.At.After(now) && len(c.DependsOn) > 0:
		return "any time"
	case !c.At.After(now):
		return "now"
	case len(c.DependsOn) > 0:
		return "after " + cli.LocalTime(c.At)
	}
	return cli.LocalTime(c.At)
}

func changeCells(c *api.UpcomingChange, notes *cli.Footnotes) []string {
	machines := text.Some(c.Agents, len(c.Agents), namedInRow)
	restart := map[api.RebootPolicy]string{api.RebootAlways: "yes", api.RebootIfNeeded: "if needed"}[c.Restarts]
	what := strings.TrimPrefix(whatCell(c.Kind, c.Artifact, c.Version), "install ")
	note := "rollout " + c.Rollout
	if c.Wait != nil {
		note += ": " + c.Wait.Reason
	}
	return []string{cli.OrDash(c.Site), machines, what, cli.OrDash(restart), notes.Mark(note)}
}

// printUpcomingCSV prints a row for each machine and change.
func printUpcomingCSV(out io.Writer, u *api.Upcoming) error {
	type row struct {
		api.UpcomingChange
		agent string
	}
	var rows []row
	for _, c := range slices.Concat(u.Changes, u.Stopped) {
		for _, agent := range c.Agents {
			rows = append(rows, row{c, agent})
		}
	}
	return cli.PrintCSV(out, rows, func(r *cli.Row, c row) {
		w := cmp.Or(c.Wait, &api.Wait{})
		r.Add("not_before", c.At)
		r.Add("depends_on", strings.Join(c.DependsOn, " "))
		r.Add("site", c.Site)
		r.Add("agent", c.agent)
		r.Add("rollout", c.Rollout)
		r.Add("kind", c.Kind)
		r.Add("artifact", c.Artifact)
		r.Add("version", c.Version)
		r.Add("restarts", c.Restarts)
		r.Add("wait_code", w.Code)
		r.Add("wait_ends_by", w.EndsBy)
		r.Add("wait_reason", w.Reason)
	})
}
