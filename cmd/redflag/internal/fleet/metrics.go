package fleet

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

func newMetricsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "metrics",
		Short:   "Show success rates and durations of the last 30 days",
		Example: `  redflag metrics updates --from 24h --by artifact`,
	}
	cmd.AddCommand(newMetricsUpdates())
	return cmd
}

func newMetricsUpdates() *cobra.Command {
	var from, to, by string
	var step time.Duration
	cmd := &cobra.Command{
		Use:   "updates",
		Short: "Show the results of commands, per hour or per five minutes",
		Example: `  redflag metrics updates --from 7d
  redflag metrics updates --from 2h --step 5m --by class --json`,
		Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			q := url.Values{"step": {step.String()}, "by": {by}}
			for name, typed := range map[string]string{"from": from, "to": to} {
				v, err := cli.ParseMoment(typed)
				if err != nil {
					return err
				}
				if v != "" {
					q.Set(name, v)
				}
			}
			return cli.Show(cmd, "/v1/metrics/updates?"+q.Encode(), func(m api.UpdateMetrics) error {
				return printUpdates(cmd, &m)
			})
		},
	}
	cli.AddClientFlags(cmd)
	cli.AddJSONFlag(cmd)
	f := cmd.Flags()
	f.StringVar(&from, "from", "24h", "start: 2026-03-01T12:00:00Z, or 24h for 24 hours ago")
	f.StringVar(&to, "to", "", "end, in the same format (default: now)")
	f.DurationVar(&step, "step", api.UpdatesLongStep, "interval of the counts: 1h or 5m")
	f.StringVar(&by, "by", "", "group by artifact, region, result or class (of failure); if an interval has more than 64 combinations of these, the rest are counted in a group named other")
	return cmd
}

func printUpdates(cmd *cobra.Command, m *api.UpdateMetrics) error {
	type line struct {
		at    time.Time
		cells []string
	}
	var lines []line
	for _, s := range m.Series {
		for _, p := range s.Points {
			failed := p.Counts[api.StateFailed] + p.Counts[api.StateTimedOut] + p.Counts[api.StateRolledBack]
			lines = append(lines, line{p.At, []string{
				cli.Stamp(p.At), s.Name, fmt.Sprint(p.Counts[api.StateSucceeded]), fmt.Sprint(failed),
				fmt.Sprint(p.Counts[api.StateCancelled]), cli.Span(time.Duration(p.MeanSeconds * float64(time.Second))),
				api.Bytes(p.FromPeers).String(), api.Bytes(p.FromNodes).String(), api.Bytes(p.FromOtherRegions).String(),
				fmt.Sprint(p.Counts[api.StateKeptBack]),
			}})
		}
	}
	slices.SortStableFunc(lines, func(a, b line) int { return a.at.Compare(b.at) })
	rows := make([][]string, 0, len(lines))
	for _, l := range lines {
		rows = append(rows, l.cells)
	}
	return cli.PrintTable(cmd.OutOrStdout(), "No command finished in this period, so there are no statistics. A command is one machine's job in a rollout. To look further back, use --from, for example --from 7d.",
		[]string{"FROM (UTC)", strings.ToUpper(cmp.Or(string(m.By), "series")), "SUCCEEDED", "FAILED", "CANCELLED", "MEAN TIME", "PEERS", "NODES", "OTHER REGIONS", "KEPT BACK"}, rows)
}
