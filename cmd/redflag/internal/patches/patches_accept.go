package patches

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

func newPatchesAccept() *cobra.Command {
	var (
		to            []string
		reason, until string
		withdraw      int
	)
	cmd := &cobra.Command{
		Use:   "accept [PACKAGE...]",
		Short: "Record a temporary exception for security updates that machines keep back",
		Long: `Record a temporary exception for security updates that machines keep back.

An exception covers updates that are on hold, pinned, excluded, locked, phased or blocked by a
dependency, in any version. The machines still count as missing updates, but no longer as overdue,
and the report lists these updates apart, with your name and your reason. An exception lasts a
year at most.

Without a package the command lists all exceptions.`,
		Example: `  redflag patches accept 'linux-image*' --to role=till --until 2027-03-31 --reason "the scale's driver needs 6.1"
  redflag patches accept
  redflag patches accept --withdraw 3`,
		RunE: func(cmd *cobra.Command, packages []string) error {
			withdraws := cmd.Flags().Changed("withdraw")
			switch creates := len(packages) > 0 || len(to) > 0 || reason+until != ""; {
			case withdraws && creates:
				return cli.Usagef("--withdraw takes only the ID of an exception, and cannot be combined with packages, --to, --until or --reason\n  next: redflag patches accept --withdraw %d", withdraw)
			case withdraws:
				if err := cli.Do(cmd, http.MethodDelete, "/v1/acceptances/"+strconv.Itoa(withdraw), nil, nil); err != nil {
					return err
				}
			case creates:
				return accept(cmd, packages, to, reason, until)
			}
			return cli.Show(cmd, "/v1/acceptances", func(all []api.Acceptance) error { return printAcceptances(cmd, all...) })
		},
	}
	f := cmd.Flags()
	f.StringArrayVar(&to, "to", nil, cli.SelectHelp)
	f.StringVar(&reason, "reason", "", "why the updates cannot be installed, for auditors")
	f.StringVar(&until, "until", "", "last day of the exception in UTC, such as 2027-03-31, or 90d for 90 days from now")
	f.IntVar(&withdraw, "withdraw", 0, "end the exception with this ID now")
	return cmd
}

func accept(cmd *cobra.Command, packages, to []string, reason, until string) error {
	if until == "" || len(to) == 0 {
		return cli.Usagef("an exception needs both --to (the machines that it covers) and --until (its last day)\n  next: for example, add --to all --until %s", time.Now().AddDate(0, 3, 0).Format(time.DateOnly))
	}
	last, warning, err := lastDay(until, time.Now())
	if err != nil {
		return cli.WrongUsage(err)
	}
	cli.PrintWarning(cmd, warning)
	req := api.AcceptRequest{Packages: splitLists(packages), Reason: reason, Until: last.Add(cli.Day - time.Second)}
	if req.Selector, err = api.ParseSelector(to...); err == nil {
		err = req.Validate()
	}
	if err != nil {
		return cli.WrongUsage(err)
	}
	client, err := cli.Connect(cmd)
	if err != nil {
		return err
	}
	var made api.Acceptance
	if err := client.Do(api.WithCorrelation(cmd.Context(), ""), http.MethodPost, "/v1/acceptances", req, &made); err != nil {
		return err
	}
	warnUnmatched(cmd, notInstalled(cmd.Context(), client, req.Selector, req.Packages))
	return cli.Print(cmd, made, func(a api.Acceptance) error { return printAcceptances(cmd, a) })
}

// notInstalled returns the patterns of which the node knows that they match no package of the machines.
func notInstalled(ctx context.Context, client *api.Client, machines api.Selector, patterns []string) (unmatched []string) {
	for _, pattern := range patterns {
		var list api.PackageList
		query := url.Values{"select": strings.Fields(machines.String()), "name": {pattern}}
		err := client.Do(ctx, http.MethodGet, "/v1/packages?"+query.Encode(), nil, &list)
		if err == nil && list.Reported > 0 && len(list.Items) == 0 {
			unmatched = append(unmatched, pattern)
		}
	}
	return unmatched
}

func printAcceptances(cmd *cobra.Command, all ...api.Acceptance) error {
	var rows [][]string
	for _, a := range all {
		state := "valid"
		if a.WithdrawnBy != "" {
			state = "withdrawn by " + a.WithdrawnBy
		} else if time.Now().After(a.Until) {
			state = "ended"
		}
		rows = append(rows, []string{strconv.Itoa(a.ID), strings.Join(a.Packages, " "), a.Selector.String(), a.By, a.Until.UTC().Format(time.DateOnly), state, cli.Plain(a.Reason)})
	}
	return cli.PrintTable(cmd.OutOrStdout(), "There are no exceptions.", []string{"ID", "PACKAGES", "MACHINES", "BY", "UNTIL", "STATE", "REASON"}, rows)
}
