package patches

import (
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/rollouts"
	"redflag/policy"
)

func newPatchesScan() *cobra.Command {
	var to []string
	var urgent bool
	cmd := &cobra.Command{
		Use:   "scan",
		Short: "Have machines look for missing updates now",
		Long: `Have machines look for missing updates now, and wait for the result.

A scan changes nothing. Agents also scan by themselves, once a day and after each patch set or deb.
The command does not wait for machines that are offline. They scan if they are back within an hour.

A scan knows only what is in the package lists of its machine. If the machine refreshes those
itself, they can be up to 60 hours old. With --urgent the agent always fetches new ones.

The exit code is 1 if a scan has failed. For waves, windows or retries, use rollout create --kind scan.`,
		Example: `  redflag patches scan
  redflag patches scan --to label:role=kiosk --urgent`,
		Args: cli.ExactArgs(),
		RunE: cli.Connected(func(cmd *cobra.Command, client *api.Client, _ []string) error {
			selector, err := api.ParseSelector(to...)
			if err != nil {
				return err
			}
			req := policy.ScanRequest("scan-"+ulid.Make().String(), selector)
			req.Plan.Urgent = urgent
			if _, err := client.CreateRollout(api.WithCorrelation(cmd.Context(), ""), req); err != nil {
				return err
			}
			scan, err := rollouts.Await(cmd, client, req.ID)
			if err != nil {
				return err
			}
			if err := printScan(cmd, client, scan, to); err != nil {
				return err
			}
			return rollouts.ExitCodeOf(scan)
		}),
	}
	cmd.Flags().StringArrayVar(&to, "to", []string{"all"}, cli.ToHelp)
	cmd.Flags().BoolVar(&urgent, "urgent", false, "fetch new package lists on every machine, even beyond a monthly data cap")
	return cmd
}

// printScan shows what a scan has found, and its rollout unless that has succeeded everywhere.
func printScan(cmd *cobra.Command, client *api.Client, scan api.Rollout, to []string) error {
	scanned := scan.Counts[api.StateSucceeded]
	if cli.WantsJSON(cmd) || scanned < scan.Agents {
		if err := rollouts.Print(cmd, scan); err != nil || cli.WantsJSON(cmd) {
			return err
		}
	}
	var list api.PatchList
	if err := client.Do(cmd.Context(), http.MethodGet, "/v1/patches?"+url.Values{"select": to, "limit": {"1"}}.Encode(), nil, &list); err != nil {
		return err
	}
	fmt.Fprintf(cmd.OutOrStdout(), "scanned %d of %s\n", scanned, machines(scan.Agents))
	if list.Outdated > 0 {
		fmt.Fprintf(cmd.OutOrStdout(), "updates are missing on %d, security updates on %d\n", list.Outdated, list.Insecure)
	}
	return cli.Printf(cmd, "%s\n  next: redflag patches lists the missing updates\n", evidenceAge(list.OldestScan, list.OldestLists))
}

// provesNothing follows the answer that no machine lacks a fix.
const provesNothing = "This does not prove that the machines are safe: they may have the fix already, or their package lists may not have one yet."

// scanAgain is the next step after an answer that may be too old.
const scanAgain = "to scan the machines with new package lists, run: redflag patches scan --urgent"

// evidenceAge says how old the facts are on which an answer rests.
func evidenceAge(oldestScan, oldestLists time.Time) string {
	switch {
	case oldestScan.IsZero():
		return "No machine has a successful scan."
	case oldestLists.IsZero():
		return "The oldest scan was " + cli.Ago(oldestScan) + "."
	}
	return "The oldest scan was " + cli.Ago(oldestScan) + ", and the oldest package lists were fetched " + cli.Ago(oldestLists) + "."
}
