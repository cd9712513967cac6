package fleet

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/text"
	"redflag/internal/net/meter"
)

// chartWidth is the length of the longest bar, in characters.
const chartWidth = 40

func newSitesShow() *cobra.Command {
	return &cobra.Command{
		Use:   "show NAME",
		Short: "Show the data usage of a site: by purpose, by day, and for earlier months",
		Long: `Show the data usage of a site: by purpose, by day, and for earlier months.

DOWN is into the site, and UP out of it. The purposes are:

  payloads  versions of artifacts
  packages  operating system packages and their indexes
  images    layers of container images
  polls     polls, logs, scans and signed metadata
  cluster   all other traffic of a node inside the site

With --csv there is a row for each earlier period, and for each day of this one.
` + notCounted,
		Example: `  redflag sites show harbour
  redflag sites show 10.1.2.0/24 --csv`,
		Args:    cli.ExactArgs("NAME"),
		PreRunE: cli.CheckFormat,
		RunE:    showSite,
	}
}

func showSite(cmd *cobra.Command, args []string) error {
	return cli.Show(cmd, "/v1/sites/"+url.PathEscape(args[0]), func(s api.SiteDetail) error {
		if cli.WantsCSV(cmd) {
			return printHistoryCSV(cmd.OutOrStdout(), &s)
		}
		return printSite(cmd.OutOrStdout(), &s)
	})
}

func printSite(w io.Writer, s *api.SiteDetail) error {
	printSiteFacts(w, s)
	for _, table := range [][][]string{purposeTable(s.Bill), usageChart("DAY", joinEmpty(s.Days)), usageChart("EARLIER", s.Earlier)} {
		if len(table) == 1 {
			continue
		}
		fmt.Fprintln(w)
		if err := cli.PrintTable(w, "", table[0], table[1:]); err != nil {
			return err
		}
	}
	_, err := fmt.Fprintln(w, "\n"+notCounted)
	return err
}

func printSiteFacts(w io.Writer, s *api.SiteDetail) {
	fact := func(name, value string) {
		if value != "" {
			fmt.Fprintf(w, "%-10s %s\n", name, cli.Plain(value))
		}
	}
	fact("site", s.Name)
	fact("region", s.Region)
	fact("machines", fmt.Sprintf("%d of %d online: %s", s.Online, s.Machines, text.Clip(strings.Join(s.Agents, ", "), 200)))
	fact("nodes", strings.Join(s.Nodes, ", "))
	fact("conditions", cli.ConditionCounts(s.Conditions))
	if s.Lacks.Versions > 0 {
		fact("missing", "an assigned version on "+cli.Counted(s.Lacks.Versions, "machine"))
	}
	fact("rate limit", cmp.Or(siteRateLimits(&s.Site), "none"))
	fact("rate", cli.RateOf(s.Rate))
	if s.Copies > 0 {
		fact("copies", fmt.Sprintf("a file that all machines need is expected to cross the site's link %g times", s.Copies))
	}
	fact("period", daysOf(s.Bill)+" (UTC)")
	fact("used", meter.Format(s.Bill.Total))
	fact("forecast", meter.Format(s.Forecast)+" by the end of the period")
	fact("saved", meter.Format(s.Bill.Saved)+" by sharing and deltas")
	if why := s.Bill.NoDelta.String(); why != "" {
		fact("no delta", why)
	}
	fact("data cap", dataCapOf(&s.Site))
	if s.Reserve > 0 && len(s.Nodes) > 0 {
		fact("reserve", "the reserved part of the data cap also covers the traffic of this site's node; RedFlag assumes about 250 MB a month for the node until it has measured that traffic")
	}
	if s.Waiting > 0 {
		fact("waiting", fmt.Sprintf("downloads for %s would exceed the data cap, so they are on hold until %s or until you raise the setting %s",
			cli.Counted(s.Waiting, "machine"), date(s.Bill.Until), api.SettingSiteMonthlyLimit))
	}
	for _, warning := range s.Warnings {
		fact("warning", warning)
	}
}

func dataCapOf(s *api.Site) string {
	if s.MonthlyLimit == 0 {
		return fmt.Sprintf("none; set one with the setting %s", api.SettingSiteMonthlyLimit)
	}
	return fmt.Sprintf("%s used, %s left for downloads, %s reserved so that agents can still contact a node", usedDataCap(s), meter.Format(s.Left), meter.Format(s.Reserve))
}

// purposeTable returns headings, and a row for each purpose.
func purposeTable(b api.Bill) [][]string {
	table := [][]string{{"PURPOSE", "DOWN", "UP", "SHARE"}}
	for purpose, f := range meter.Flows(b.Traffic) {
		table = append(table, []string{purpose, meter.Format(f.Down), meter.Format(f.Up), cli.Percent(f.Down+f.Up, b.Total)})
	}
	return table
}

// usageChart returns headings, and a row with a bar for each bill. Only a bill without traffic has no bar.
func usageChart(heading string, usages []api.Bill) [][]string {
	most := int64(1)
	for _, b := range usages {
		most = max(most, b.Total)
	}
	table := [][]string{{heading, "SAVED", "USED", ""}}
	for _, b := range usages {
		length := math.Ceil(chartWidth * float64(max(0, b.Total)) / float64(most))
		table = append(table, []string{daysOf(b), meter.Format(b.Saved), meter.Format(b.Total), strings.Repeat("#", int(length))})
	}
	return table
}

// joinEmpty makes one bill of consecutive days on which nothing happened.
func joinEmpty(days []api.Bill) (joined []api.Bill) {
	empty := func(b api.Bill) bool { return b.Total == 0 && b.Saved == 0 }
	for i, day := range days {
		if i > 0 && empty(day) && empty(days[i-1]) {
			joined[len(joined)-1].Until = day.Until
		} else {
			joined = append(joined, day)
		}
	}
	return joined
}

// daysOf names the first and the last day of a bill.
func daysOf(b api.Bill) string {
	if first, last := date(b.From), lastDay(b); first != last {
		return first + " to " + last
	}
	return date(b.From)
}

func lastDay(b api.Bill) string { return date(b.Until.Add(-cli.Day)) }

func date(t time.Time) string { return t.UTC().Format(time.DateOnly) }
