package fleet

import (
	"bufio"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/net/meter"
)

// notCounted follows every bill, because the provider's figure can be higher.
const notCounted = "Not counted: what apt, dnf, zypper or a container engine fetch without RedFlag, and other programs' traffic."

func newSitesCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "sites [NAME]",
		Short: "List the sites, with this month's data usage on their links",
		Long: `List sites, with RedFlag's data usage on their links this month.

A site is the machines behind one link; a machine that is alone is a site, too. Its name
is the label "site", or else the address of its network, or the ID of its only machine.

  CONDITIONS how many machines have each condition; see redflag agents --help
  LIMITS     the rate limits site.download_limit and site.upload_limit, or what site.schedule says now
  RATE       how fast downloads have crossed the link
  USED       bytes over the link in this billing period, both directions, with headers
  FORECAST   what USED is expected to be at the end of the period
  DATA CAP   the used part of site.monthly_limit; a download that does not fit waits
  SAVED      by sharing and deltas, against each machine fetching whole files for itself

A billing period begins on site.billing_day at 00:00 UTC. As in data plans, 1 GB is 1000 MB.
` + notCounted,
		Example: `  redflag sites
  redflag sites show harbour
  redflag sites --csv
  redflag settings set site.monthly_limit=2GB site.billing_day=15 --label site=harbour`,
		Args:    cli.AtMostOneArg,
		PreRunE: cli.CheckFormat,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				return showSite(cmd, args)
			}
			return cli.ShowPages(cmd, "/v1/sites", nil, func(sites []api.Site) error {
				if cli.WantsCSV(cmd) {
					return printSitesCSV(cmd.OutOrStdout(), sites)
				}
				return printSites(cmd.OutOrStdout(), sites)
			})
		},
	}
	cli.WithLimit(cmd)
	cli.AddClientFlags(cmd)
	cmd.PersistentFlags().Bool("json", false, "print JSON instead of text")
	cmd.PersistentFlags().Bool("csv", false, "print CSV instead of text, with bytes by purpose and direction")
	cmd.AddCommand(newSitesShow())
	return cmd
}

func printSites(w io.Writer, sites []api.Site) error {
	var used, saved int64
	rows := make([][]string, 0, len(sites))
	for i := range sites {
		s := &sites[i]
		rows, used, saved = append(rows, siteRow(s)), used+s.Bill.Total, saved+s.Bill.Saved
	}
	out := bufio.NewWriter(w) // a table is written cell by cell
	if err := cli.PrintTable(out, "No sites: no agents are enrolled. Create a token with redflag token create.", siteColumns, rows); err != nil {
		return err
	}
	if len(sites) > 0 {
		fmt.Fprintf(out, "\n%s used %s and saved %s. To see a site's warnings and detailed usage, run redflag sites show NAME.\n%s\n",
			cli.Counted(len(sites), "site"), meter.Format(used), meter.Format(saved), notCounted)
	}
	return out.Flush()
}

// siteColumns are the headings of siteRow.
var siteColumns = []string{"SITE", "REGION", "ONLINE", "CONDITIONS", "LIMITS", "RATE", "USED", "FORECAST", "DATA CAP", "SAVED", "NOTES"}

func siteRow(s *api.Site) []string {
	return []string{
		s.Name, s.Region, fmt.Sprintf("%d of %d", s.Online, s.Machines), cli.OrDash(cli.ConditionCounts(s.Conditions)), cli.OrDash(siteRateLimits(s)), cli.RateOf(s.Rate),
		meter.Format(s.Bill.Total), meter.Format(s.Forecast), cli.OrDash(usedDataCap(s)), meter.Format(s.Bill.Saved), cli.OrDash(siteNotes(s)),
	}
}

// phrases is a list in a cell.
type phrases []string

func (p *phrases) addIf(applies bool, format string, args ...any) {
	if applies {
		*p = append(*p, fmt.Sprintf(format, args...))
	}
}

func (p *phrases) String() string { return strings.Join(*p, ", ") }

func siteRateLimits(s *api.Site) string {
	var p phrases
	p.addIf(s.DownloadLimit != api.Unlimited, "%s down", s.DownloadLimit)
	p.addIf(s.UploadLimit != api.Unlimited, "%s up", s.UploadLimit)
	return p.String()
}

func siteNotes(s *api.Site) string {
	var p phrases
	p.addIf(s.Lacks.Versions > 0, "version missing on %d", s.Lacks.Versions)
	p.addIf(s.Waiting > 0, "%d waiting", s.Waiting)
	p.addIf(s.Uncounted > 0, "%d not counted", s.Uncounted)
	p.addIf(len(s.Warnings) > 0, "%s", cli.Counted(len(s.Warnings), "warning"))
	return p.String()
}

// usedDataCap renders "85 % of 2 GB", and nothing for a site without an allowance.
func usedDataCap(s *api.Site) string {
	if s.MonthlyLimit == 0 {
		return ""
	}
	return cli.Percent(s.Bill.Total, s.MonthlyLimit) + " of " + meter.Format(s.MonthlyLimit)
}
