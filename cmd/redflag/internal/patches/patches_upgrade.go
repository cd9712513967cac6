package patches

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/rollouts"
	"redflag/policy/drafting"
)

// notForUpgrades are the flags of "patches approve" that choose among packages. Debian supports no partial upgrade.
var notForUpgrades = []string{"security", "older-than", "only", "except", "cve", "from", "allow-remove", "source-urls"}

func (a *approval) checkUpgrade() error {
	for _, flag := range notForUpgrades {
		if a.given(flag) {
			return api.Errorf(api.CodeInvalid, "--release cannot be combined with flags that select packages, because a release upgrade must include every package that apt installs or removes").WithHint("leave out --%s", flag)
		}
	}
	if a.within <= 0 {
		return api.Errorf(api.CodeInvalid, "--release needs a dry run on the machines to find the packages for the upgrade, but --rehearse-within 0 turns the dry run off").WithHint("leave out --rehearse-within 0")
	}
	return nil
}

// previewUpgrade is preview for --release.
func (a *approval) previewUpgrade(ctx context.Context, of *drafting.Approval) (*preview, error) {
	if err := a.checkUpgrade(); err != nil {
		return nil, err
	}
	draft, dryRun, err := of.Upgrade(ctx, strings.ToLower(a.release))
	if err != nil {
		return nil, err
	}
	p := &preview{Draft: draft, DryRun: dryRun}
	p.Deltas, p.noForecast = of.Forecast(ctx, draft, forecastTime)
	p.Estimate, p.noEstimate = a.estimate(ctx, of.Client, &draft.Set)
	return p, nil
}

// printUpgrade shows what each kind of machine would do for a release upgrade, or why it would do nothing.
func (p *preview) printUpgrade(cmd *cobra.Command) {
	out := cmd.ErrOrStderr()
	ready := 0
	for _, a := range p.DryRun.Answers {
		if a.Result != nil {
			ready += a.Agents
			fmt.Fprintf(out, "%s with %s:\n", membersOf(a), cli.Plain(a.System))
			cli.PrintIndented(out, upgradeLines(a))
		}
	}
	fmt.Fprintf(out, "dry run: %d of %s would go from %s to %s\n", ready, machines(p.Agents), p.Set.Upgrade.From, p.Set.Upgrade.To)
	for _, a := range p.DryRun.Answers {
		if a.Result == nil {
			cli.Warn(cmd, "not ready: "+membersOf(a)+": "+cli.Plain(a.Problem),
				"the patch set may lack packages that these machines need: leave the machines out of the rollout, or fix the problem and approve again; if the dry run timed out on a slow link, use a longer --rehearse-within")
		}
	}
	for _, reason := range slices.Sorted(maps.Keys(p.NotUpgraded)) {
		fmt.Fprintf(out, "not upgraded: %s: %s\n", someOf(p.NotUpgraded[reason]), cli.Plain(reason))
	}
	cli.Warn(cmd, "there is no rollback: a machine stays on "+p.Set.Upgrade.To+", even if it fails a health check or loses contact",
		"take a snapshot of each machine before the upgrade, and begin with machines that somebody can repair on site")
}

func upgradeLines(a drafting.Answer) []string {
	plan := a.Result.Upgrade
	lines := []string{"would install " + cli.Counted(plan.Install.Len(), "package")}
	if len(plan.Remove) > 0 {
		lines = append(lines, "would remove "+strings.Join(plan.Remove, ", "))
	}
	lines = slices.Concat(lines, editedLines(a), rollouts.KeptLines("would keep back ", a.Result.Kept))
	if a.Agents > 1 {
		lines = append(lines, "this result is from "+a.Agent+" alone: the other machines may have other edited files, and each of them checks its own readiness when the install begins")
	}
	return lines
}

// editedLines names the edited configuration files, except those whose default stays the same.
func editedLines(a drafting.Answer) (lines []string) {
	var changed, unknown []string
	for _, f := range a.Result.Upgrade.Edited {
		switch isNew, compared := a.NewDefaults[f.Path]; {
		case isNew:
			changed = append(changed, f.Path)
		case !compared:
			unknown = append(unknown, f.Path)
		}
	}
	if a.Result.Upgrade.MoreEdited {
		unknown = append(unknown, "and other files (too many to list)")
	}
	if len(changed) > 0 {
		lines = append(lines, "would keep edited configuration files that have new versions: "+strings.Join(changed, ", "))
	}
	if len(unknown) > 0 {
		lines = append(lines, "edited configuration files that could not be compared, and may have new versions: "+strings.Join(unknown, ", "))
	}
	return lines
}

// question returns what the operator confirms.
func (p *preview) question() string {
	if p.Set.Upgrade != nil {
		return "Sign this upgrade to " + p.Set.Upgrade.To + ", which has no rollback?"
	}
	return "Sign this patch set?"
}
