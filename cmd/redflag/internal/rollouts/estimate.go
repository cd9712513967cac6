package rollouts

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/net/meter"
	"redflag/internal/wire/waits"
)

// maxEstimated is the number of sites in the table of a price.
const maxEstimated = 20

// dryRun prints the price of a rollout and what cannot work in it, and creates nothing.
func dryRun(cmd *cobra.Command, req api.CreateRolloutRequest, to []string) error {
	if err := req.Validate(); err != nil {
		return err
	}
	client, err := cli.Connect(cmd)
	if err != nil {
		return err
	}
	plan, err := json.Marshal(req.Plan)
	if err != nil {
		return err
	}
	estimate, err := GetEstimate(cmd.Context(), client, url.Values{
		"select": to, "kind": {string(req.Kind)}, "artifact": {req.Artifact}, "version": {req.Version},
		"plan": {string(plan)},
	})
	switch {
	case err != nil:
		return explainUnpublished(cmd, req, err)
	case cli.WantsJSON(cmd):
		return cli.PrintJSON(cmd.OutOrStdout(), estimate)
	}
	if err := PrintEstimate(cmd, cmd.OutOrStdout(), estimate); err != nil {
		return err
	}
	cli.PrintLines(cmd.OutOrStdout(), waits.Echo(slices.Concat(req.Plan.Windows, req.Plan.FetchWindows), api.Settings{}, time.Now()))
	if estimate.Plan != nil && req.Kind.ChangesMachine() && estimate.Machines > 1 {
		fmt.Fprintf(cmd.OutOrStdout(), "plan: %s\n", cli.Plain(PlanText(estimate.Plan)))
	}
	printForecast(cmd.OutOrStdout(), estimate)
	return cli.Printf(cmd, "nothing was created\n")
}

// printForecast prints the earliest time of each wave and of the end.
func printForecast(out io.Writer, estimate *api.Price) {
	when := func(t time.Time) string {
		if t.IsZero() {
			return "never"
		}
		return "not before " + cli.LocalTime(t)
	}
	for i, wave := range estimate.Waves {
		fmt.Fprintf(out, "wave %d, %s: %s\n", i+1, cli.Counted(wave.Machines, "machine"), when(wave.NotBefore))
	}
	if len(estimate.Waves) > 0 {
		fmt.Fprintf(out, "last machine to change: %s\n", when(estimate.End))
	}
}

// GetEstimate returns the answer of GET /v1/price.
func GetEstimate(ctx context.Context, client *api.Client, query url.Values) (estimate *api.Price, err error) {
	err = client.Do(ctx, http.MethodGet, "/v1/price?"+query.Encode(), nil, &estimate)
	return estimate, err
}

// PrintEstimate prints the first sites of a price and its summary to out, and then its warnings.
func PrintEstimate(cmd *cobra.Command, out io.Writer, estimate *api.Price) error {
	var rows [][]string
	for _, s := range estimate.Sites[:min(len(estimate.Sites), maxEstimated)] {
		cost := meter.Format(s.Bytes)
		if s.Incomplete {
			cost = "over " + cost
		}
		rows = append(rows, []string{s.Site, strconv.Itoa(s.Machines), cost, timeText(s), dataCapText(s)})
	}
	if err := cli.PrintTable(out, "No sites.", []string{"SITE", "MACHINES", "DOWNLOAD", "TIME", "DATA CAP"}, rows); err != nil {
		return err
	}
	if more := len(estimate.Sites) - len(rows); more > 0 {
		fmt.Fprintf(out, "and %s; --dry-run --json lists all\n", cli.Counted(more, "more site"))
	}
	for _, line := range append([]string{estimate.Summary}, estimate.Notes...) {
		fmt.Fprintln(out, cli.Plain(line))
	}
	for _, warning := range estimate.Warnings {
		cli.PrintWarning(cmd, cli.Plain(warning))
	}
	return nil
}

func timeText(s api.SitePrice) string {
	text := cli.Span(time.Duration(s.Seconds)*time.Second) + " at " + cli.RateOf(s.Rate)
	switch {
	case s.Bytes == 0 && !s.Incomplete:
		return "-"
	case s.Seconds == 0:
		return "unknown"
	case !s.Measured || s.Incomplete:
		return "at least " + text
	}
	return text
}

func dataCapText(s api.SitePrice) string {
	verdict := s.Allowance
	switch verdict {
	case "":
		return "-"
	case "waits":
		verdict = "waits until " + s.Until.Format(time.DateOnly)
	case "never":
		verdict = "never fits"
	case "passes":
		verdict = "exceeded (urgent)"
	}
	return verdict + ", " + meter.Format(s.Left) + " left"
}
