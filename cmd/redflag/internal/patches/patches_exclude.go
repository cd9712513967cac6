package patches

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/distro/excluded"
)

func newPatchesExclude() *cobra.Command {
	flags := exceptionFlags{exclude: true}
	cmd := &cobra.Command{
		Use:   "exclude [PACKAGE[=VERSION]...]",
		Short: "Keep a package, or one version of it, away from machines",
		Long: `Keep a package, or one version of it, away from machines.

No patch set installs an excluded package on these machines, whether a policy or a person has
approved it, and even if it is signed already. The set's other updates still arrive. With =VERSION
only that version is excluded, so the next one is installed as usual.

An excluded security update counts as missing, but makes no machine overdue. The report lists it
with your name and your reason. Without --until the exclusion lasts until you withdraw it.

Without a package the command lists all exclusions.`,
		Example: `  redflag patches exclude scale-driver --to role=till --reason "the scale needs version 1"
  redflag patches exclude shop=2.4-1 --to all --reason "it crashes at start"
  redflag patches exclude
  redflag patches exclude --withdraw 3`,
		RunE: flags.run,
	}
	f := cmd.Flags()
	f.StringArrayVar(&flags.to, "to", nil, cli.SelectHelp)
	f.StringVar(&flags.reason, "reason", "", "why the packages must not be installed, for colleagues and auditors")
	f.StringVar(&flags.until, "until", "", "last day of the exclusion in this computer's time zone, such as 2027-03-31, or 90d for 90 days from now")
	f.IntVar(&flags.withdraw, "withdraw", 0, "end the exclusion with this ID now")
	return cmd
}

// warnOfExclusion says where a new exclusion may not do what its author expects.
func warnOfExclusion(cmd *cobra.Command, client *api.Client, made *api.Acceptance) {
	ctx := cmd.Context()
	for _, entry := range excluded.Packages(made.Packages).Versions() {
		name, version, _ := strings.Cut(entry, "=")
		updates, err := missingUpdates(ctx, client, made.Selector, name)
		if err == nil && len(updates) > 0 && !slices.ContainsFunc(updates, func(p api.Patch) bool { return p.Candidate == version }) {
			cli.Warn(cmd, cli.Plain(fmt.Sprintf("the machines are offered %s %s, which %s does not exclude", updates[0].Package, updates[0].Candidate, entry)),
				"if that is a mistake, write the version exactly as redflag patches shows it")
		}
	}
}

// missingUpdates returns the updates that machines lack of the packages that match a pattern.
func missingUpdates(ctx context.Context, client *api.Client, machines api.Selector, pattern string) ([]api.Patch, error) {
	all, err := api.List[api.Patch](ctx, client, "/v1/patches", url.Values{"select": strings.Fields(machines.String())}, 0)
	return slices.DeleteFunc(all, func(p api.Patch) bool { return !excluded.Packages{pattern}.Has(p.Package, p.Candidate) }), err
}

// printExclusions names the updates that exclusions keep out of the set, or from some of its machines.
func (p *preview) printExclusions(cmd *cobra.Command) {
	for _, e := range p.Excluded {
		until := ""
		if !e.Until.IsZero() {
			until = " until " + cli.LocalTime(e.Until)
		}
		updates := strings.ReplaceAll(strings.Join(e.Packages, ", "), "=", " ")
		fmt.Fprintln(cmd.ErrOrStderr(), cli.Plain("left out by exclusion "+strconv.Itoa(e.ID)+until+": "+updates+" ("+e.Reason+")"))
	}
	var partly []string
	for i, x := range p.Set.Packages {
		if n := p.Pending[i].Excluded; n > 0 {
			partly = append(partly, x.Name+" "+x.Version+" on "+machines(n))
		}
	}
	if len(partly) > 0 {
		fmt.Fprintln(cmd.ErrOrStderr(), cli.Plain("in the set, but excluded on some machines, which keep it back: "+strings.Join(slices.Compact(partly), ", ")))
	}
}
