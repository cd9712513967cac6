package patches

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

func newPatchesAccept() *cobra.Command {
	var flags exceptionFlags
	cmd := &cobra.Command{
		Use:   "accept [PACKAGE...]",
		Short: "Record a temporary exception for security updates that are kept back",
		Long: `Record a temporary exception for security updates that machines keep back.

An exception covers updates that are on hold, pinned, locked, phased or blocked by a
dependency, in any version. It keeps no update from a machine: redflag patches exclude does that.

The machines still count as missing updates, but no longer as overdue,
and the report lists these updates apart, with your name and your reason. An exception lasts a
year at most.

Without a package the command lists all exceptions.`,
		Example: `  redflag patches accept 'linux-image*' --to role=till --until 2027-03-31 --reason "the scale's driver needs 6.1"
  redflag patches accept
  redflag patches accept --withdraw 3`,
		RunE: flags.run,
	}
	f := cmd.Flags()
	f.StringArrayVar(&flags.to, "to", nil, cli.SelectHelp)
	f.StringVar(&flags.reason, "reason", "", "why the updates cannot be installed, for auditors")
	f.StringVar(&flags.until, "until", "", "last day of the exception in this computer's time zone, such as 2027-03-31, or 90d for 90 days from now")
	f.IntVar(&flags.withdraw, "withdraw", 0, "end the exception with this ID now")
	return cmd
}

// exceptionFlags are those of patches accept, and with exclude of patches exclude.
type exceptionFlags struct {
	exclude       bool
	to            []string
	reason, until string
	withdraw      int
}

func (f *exceptionFlags) noun() string {
	if f.exclude {
		return "exclusion"
	}
	return "exception"
}

func (f *exceptionFlags) run(cmd *cobra.Command, packages []string) error {
	withdraws := cmd.Flags().Changed("withdraw")
	creates := len(packages) > 0 || len(f.to) > 0 || f.reason+f.until != ""
	if withdraws && creates {
		return cli.Usagef("--withdraw takes only the ID of an %s, and cannot be combined with packages, --to, --until or --reason\n  next: %s --withdraw %d", f.noun(), cmd.CommandPath(), f.withdraw)
	}
	if creates {
		return f.create(cmd, packages)
	}
	if withdraws {
		if err := f.end(cmd); err != nil {
			return err
		}
	}
	all, err := f.list(cmd)
	if err != nil {
		return err
	}
	return cli.Print(cmd, all, func(all []api.Acceptance) error { return f.print(cmd, all...) })
}

func (f *exceptionFlags) list(cmd *cobra.Command) ([]api.Acceptance, error) {
	var all []api.Acceptance
	err := cli.Do(cmd, http.MethodGet, "/v1/acceptances", nil, &all)
	return slices.DeleteFunc(all, func(a api.Acceptance) bool { return a.Exclude != f.exclude }), err
}

// end checks the kind first: exceptions and exclusions share their numbers, and a typing mistake must not end the other.
func (f *exceptionFlags) end(cmd *cobra.Command) error {
	all, err := f.list(cmd)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(all, func(a api.Acceptance) bool { return a.ID == f.withdraw }) {
		return api.Errorf(api.CodeNotFound, "there is no %s %d", f.noun(), f.withdraw).WithHint("list them: %s", cmd.CommandPath())
	}
	if err := cli.Do(cmd, http.MethodDelete, "/v1/acceptances/"+strconv.Itoa(f.withdraw), nil, nil); err != nil {
		return err
	}
	if f.exclude {
		cmd.PrintErrln("the next patch set can install these packages again; to install one now: redflag patches fix PACKAGE")
	}
	return nil
}

func (f *exceptionFlags) request(cmd *cobra.Command, packages []string) (req api.AcceptRequest, err error) {
	switch {
	case f.exclude && len(f.to) == 0:
		return req, cli.Usagef("an exclusion needs --to (the machines that must not get the packages)\n  next: for example, add --to all")
	case !f.exclude && (f.until == "" || len(f.to) == 0):
		return req, cli.Usagef("an exception needs both --to (the machines that it covers) and --until (its last day)\n  next: for example, add --to all --until %s", time.Now().AddDate(0, 3, 0).Format(time.DateOnly))
	}
	req = api.AcceptRequest{Packages: splitLists(packages), Reason: f.reason, Exclude: f.exclude}
	if f.until != "" {
		end, warning, err := endOfLastDay(f.until, time.Now())
		if err != nil {
			return req, cli.WrongUsage(err)
		}
		cli.PrintWarning(cmd, strings.Replace(warning, "exception", f.noun(), 1))
		req.Until = end
	}
	if req.Selector, err = api.ParseSelector(f.to...); err == nil {
		err = req.Validate()
	}
	if err != nil {
		return req, cli.WrongUsage(err)
	}
	return req, nil
}

func (f *exceptionFlags) create(cmd *cobra.Command, packages []string) error {
	req, err := f.request(cmd, packages)
	if err != nil {
		return err
	}
	client, err := cli.Connect(cmd)
	if err != nil {
		return err
	}
	var made api.Acceptance
	if err := client.Do(api.WithCorrelation(cmd.Context(), ""), http.MethodPost, "/v1/acceptances", req, &made); err != nil {
		return err
	}
	unmatched := notInstalled(cmd.Context(), client, req.Selector, req.Packages)
	warnUnmatched(cmd, unmatched)
	if f.exclude {
		warnOfExclusion(cmd, client, &made)
	} else {
		warnNotKept(cmd, client, &req)
	}
	return cli.Print(cmd, made, func(a api.Acceptance) error { return f.print(cmd, a) })
}

// warnNotKept names the missing updates that an exception does not cover, because no machine keeps them back.
func warnNotKept(cmd *cobra.Command, client *api.Client, req *api.AcceptRequest) {
	var names []string
	for _, pattern := range req.Packages {
		updates, _ := missingUpdates(cmd.Context(), client, req.Selector, pattern) // the exception holds without this warning
		if !slices.ContainsFunc(updates, func(p api.Patch) bool { return p.Held+p.Excluded+len(p.Kept) > 0 }) && len(updates) > 0 {
			names = append(names, pattern)
		}
	}
	if len(names) > 0 {
		cli.Warn(cmd, "the exception covers nothing of "+someOf(names)+", because no machine keeps that back: patch sets still install it, and machines without it become overdue",
			"to keep it from the machines, repeat the command with redflag patches exclude")
	}
}

// notInstalled returns the patterns of which the node knows that they match no package of the machines.
func notInstalled(ctx context.Context, client *api.Client, machines api.Selector, patterns []string) (unmatched []string) {
	for _, entry := range patterns {
		pattern, _, _ := strings.Cut(entry, "=")
		var list api.PackageList
		query := url.Values{"select": strings.Fields(machines.String()), "name": {pattern}}
		err := client.Do(ctx, http.MethodGet, "/v1/packages?"+query.Encode(), nil, &list)
		if err == nil && list.Reported > 0 && len(list.Items) == 0 {
			unmatched = append(unmatched, pattern)
		}
	}
	return unmatched
}

func (f *exceptionFlags) print(cmd *cobra.Command, all ...api.Acceptance) error {
	var rows [][]string
	for _, a := range all {
		state := "valid"
		if a.WithdrawnBy != "" {
			state = "withdrawn by " + a.WithdrawnBy
		} else if a.EndedAt(time.Now()) {
			state = "ended"
		}
		until := "-"
		if !a.Until.IsZero() {
			until = cli.LocalTime(a.Until)
		}
		rows = append(rows, []string{strconv.Itoa(a.ID), strings.Join(a.Packages, " "), a.Selector.String(), a.By, until, state, cli.Plain(a.Reason)})
	}
	return cli.PrintTable(cmd.OutOrStdout(), "There are no "+f.noun()+"s.", []string{"ID", "PACKAGES", "MACHINES", "BY", "UNTIL", "STATE", "REASON"}, rows)
}
