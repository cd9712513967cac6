package patches

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/rollouts"
	"redflag/internal/base/text"
	"redflag/internal/net/meter"
	"redflag/internal/wire/waits"
	"redflag/policy/blocked"
	"redflag/policy/drafting"
)

// preview is what an operator sees before signing a patch set.
type preview struct {
	*drafting.Draft

	DryRun   *drafting.DryRun    `json:"rehearsal,omitempty"`
	Deltas   []api.DeltaForecast `json:"deltas,omitempty"`
	Estimate *api.Price          `json:"price,omitempty"`

	ofPolicy     bool  // its options are keys of a file, not flags
	irreversible bool  // it is approved with --no-rollback
	noForecast   error // why Deltas is empty
	noEstimate   error // why Price is nil
}

func (p *preview) print(cmd *cobra.Command) error {
	if err := p.printPackages(cmd.ErrOrStderr()); err != nil {
		return err
	}
	p.printNotes(cmd)
	if p.Estimate == nil {
		return nil
	}
	return rollouts.PrintEstimate(cmd, cmd.ErrOrStderr(), p.Estimate)
}

// printNotes shows everything that an operator must know besides the packages and the price. The dashboard shows it too.
func (p *preview) printNotes(cmd *cobra.Command) {
	p.printSources(cmd)
	if len(p.ByChangelog) > 0 {
		fmt.Fprintln(cmd.ErrOrStderr(), cli.Plain("updates selected because the nodes found a CVE fix in the changelog: "+someOf(p.ByChangelog)))
	}
	if len(p.BySource) > 0 {
		fmt.Fprintln(cmd.ErrOrStderr(), cli.Plain("updates selected because the nodes report that their repository is listed in the setting patches.security_sources: "+someOf(p.BySource)))
	}
	if len(p.LeftOut) > 0 {
		fmt.Fprintln(cmd.ErrOrStderr(), cli.Plain("not selected: "+strings.Join(p.LeftOut, ", ")))
	}
	p.printExclusions(cmd)
	if len(p.Phased) > 0 {
		fmt.Fprintln(cmd.ErrOrStderr(), cli.Plain("the distribution is still releasing these updates in phases, but this set installs them on all machines: "+strings.Join(p.Phased, ", ")))
	}
	if len(p.Set.Packages) > 0 {
		p.printRemovals(cmd.ErrOrStderr())
		p.printDeltas(cmd.ErrOrStderr())
	}
	if p.noForecast != nil {
		cli.Warn(cmd, "the node gave no estimate of how much deltas (downloads of only the changed parts) will save: "+p.noForecast.Error(), "you can approve without this estimate; after the rollout, redflag rollout show says how much the deltas have saved")
	}
	if p.noEstimate != nil {
		cli.Warn(cmd, "the sites' downloads cannot be estimated: "+p.noEstimate.Error(), "you can approve without this estimate, and get it afterwards with redflag rollout create --dry-run")
	}
	if p.Set.Upgrade != nil {
		p.printUpgrade(cmd)
	} else if p.DryRun != nil {
		p.printDryRun(cmd)
	}
	p.printUnchecked(cmd)
	p.printRisks(cmd.ErrOrStderr())
	all := func(names []string) string { return cli.Plain(strings.Join(names, ", ")) }
	for _, w := range []struct{ names, text, next string }{
		{all(p.Superseded), "update left out, because the repository no longer offers it: newer versions have replaced %s", "to get the newer versions, scan the machines and then approve again; to scan, run: redflag patches scan"},
		{all(p.AheadOfNodes), "update left out, because an agent must not be newer than the oldest node, or the version of a node is not known: %s", "upgrade all nodes, remove those that are lost, and then approve again; to see their versions, run: redflag nodes"},
		{all(p.Stopped), "update left out, because the distribution has stopped its phased release (usually a sign of a regression): %s", "wait for the next version of the package; to approve this version anyway, name the package with --only"},
		{all(p.NoFile), "update left out, because its repository is not part of this patch set, or is a directory on a machine's own disk: %s", "if a warning above names the repository, repair the repository; if it is a local directory, serve it over HTTP"},
		{all(p.Unknown), "update left out, because no repository of the set has it: %s", "look above for a repository that was left out; if there is none, the node may have sent wrong data, so repeat the command with another node (--server)"},
		{someOf(p.NoFix), "a machine reports this as a security update, but no repository of the set confirms that: %s", "to approve the update anyway, use --only PACKAGE without --security"},
		{someOf(p.Unsure), "update left out, but may be a security update (RedFlag cannot tell, because the repository does not mark security updates or the changelog is not fully known): %s", "to approve the update, add its repository to the setting patches.security_sources, or use --only PACKAGE without --security"},
		{someOf(p.MayNotPatch), "the install will fail on %s, where the agent may not change the system", waits.AllowPatching},
		{someOf(p.Failed), "the last scan failed on %s, which may be missing other updates", "redflag patches --by machine says why"},
		{someOf(p.Blind), "these machines may be missing updates that their scans do not show: %s", "redflag patches --by machine says why"},
		{someOf(p.SelfUpgrading), "automatic updates install versions other than the approved ones on %s", "to switch them off, get an enrolment command from redflag token create --no-auto-updates, and run it on those machines; redflag agents show names the program that installs the updates"},
	} {
		if w.names != "" {
			cli.Warn(cmd, fmt.Sprintf(w.text, w.names), w.next)
		}
	}
	warnUnmatched(cmd, p.Unmatched)
	if p.Unscanned > 0 {
		cli.Warn(cmd, "never scanned: "+machines(p.Unscanned), "to include their updates, scan the machines and then approve again; to scan, run: redflag patches scan")
	}
	p.printBlocks(cmd)
}

// unchecked returns the updates that machines may refuse from a policy's key, and some of these machines.
func (p *preview) unchecked() (updates, agents []string) {
	for i, x := range p.Set.Packages {
		if p.ofPolicy && len(p.Pending[i].Unchecked) > 0 {
			updates = append(updates, x.Name+" "+x.Version)
			agents = append(agents, p.Pending[i].Unchecked...)
		}
	}
	slices.Sort(agents)
	return slices.Compact(updates), slices.Compact(agents)
}

// printUnchecked names these updates. The machines' own dry run cannot, because it downloads no package.
func (p *preview) printUnchecked(cmd *cobra.Command) {
	updates, agents := p.unchecked()
	if len(updates) == 0 {
		return
	}
	cli.Warn(cmd, cli.Plain("the policy's key keeps these updates back on "+someOf(agents)+" unless they have a signature that the machine can verify: "+strings.Join(updates, ", ")),
		"their repository has gpgcheck=0 or trusted=yes there; give the machines its signing key and remove that option, or approve these updates by hand with redflag patches approve")
}

// printRisks names the machines on which a bad set might not undo itself.
func (p *preview) printRisks(out io.Writer) {
	if len(p.NoSafetyNet) == 0 {
		return
	}
	for _, reason := range slices.Sorted(maps.Keys(p.NoSafetyNet)) {
		fmt.Fprintf(out, "no safety net on %s: %s\n", someOf(p.NoSafetyNet[reason]), cli.Plain(reason))
	}
	fmt.Fprintln(out, "  These machines still install the set. If one then fails to boot or to install, or loses a service, somebody may have to repair it on site.")
}

// printBlocks names each blocked version that the set leaves out or passes. It comes last, next to the question.
func (p *preview) printBlocks(cmd *cobra.Command) {
	for _, b := range p.Blocked {
		cli.Warn(cmd, "left out as blocked: "+blocked.Versions(b, len(b.Versions))+", because "+blocked.Why(b), b.Advice)
	}
	for _, b := range p.Passed {
		next := "if you sign, machines install these versions despite the block; to keep a bad version out, first run: redflag patches exclude PACKAGE=VERSION --to all --reason TEXT"
		if p.Set.Upgrade != nil {
			next = "if you sign, machines install these versions with this upgrade, despite the block"
		}
		if p.Set.Policy != "" {
			next = "no action is needed: the faulty package is now excluded, so the other blocked packages are tried again"
		}
		cli.Warn(cmd, "this set has blocked versions: "+blocked.Versions(b, len(b.Versions))+"; "+blocked.Why(b), next)
	}
}

// printRemovals shows the removals that the signature allows, even on machines that have not rehearsed.
func (p *preview) printRemovals(out io.Writer) {
	if p.Set.Upgrade != nil {
		fmt.Fprintln(out, "if the dry run below would remove a package from one machine, every machine is allowed to remove that package")
	} else if len(p.Set.Removals) > 0 {
		fmt.Fprintf(out, "machines may remove these packages if an update requires it: %s\n", strings.Join(p.Set.Removals, ", "))
	}
	if p.Set.RebootForServices {
		fmt.Fprintln(out, "a machine also reboots if a service still runs replaced code after the install; "+p.option("--reboot-for-services=false", "reboot-for-services: false")+" leaves that out")
	}
	if p.irreversible {
		fmt.Fprintln(out, "there is no rollback: a machine keeps this set, even if it fails a health check or loses contact")
	}
	if p.Set.RemoveUnused {
		fmt.Fprintln(out, "old kernels will be removed, as will packages that only the replaced versions needed; "+p.option("--keep-unused", "keep-unused: true")+" keeps them")
	}
}

// option names an option in the form in which the reader can set it.
func (p *preview) option(flag, entry string) string {
	if p.ofPolicy {
		return strconv.Quote(entry) + " in the policy"
	}
	return flag
}

// printDeltas shows which packages the price counts as deltas, and why not more.
func (p *preview) printDeltas(out io.Writer) {
	for _, f := range p.Deltas {
		if f == (api.DeltaForecast{Region: f.Region}) {
			continue
		}
		line := fmt.Sprintf("region %s has deltas for %d of %s", f.Region, f.Deltas, cli.Counted(len(p.Set.Packages), "package"))
		if f.ForSome > 0 {
			line += fmt.Sprintf("; for %d more it depends on a machine's memory or zstd, so the estimate has their full size", f.ForSome)
		}
		if f.Pending > 0 {
			line += fmt.Sprintf("; %d more are not made yet, so the download will be smaller than estimated", f.Pending)
		}
		if why := f.NoDelta.String(); why != "" {
			line += "; no delta: " + why
		}
		fmt.Fprintln(out, cli.Plain(line))
	}
}

// printPackages shows the packages that an approval selects.
func (p *preview) printPackages(out io.Writer) error {
	var rows [][]string
	machines := 0
	for i, x := range p.Set.Packages {
		pending := p.Pending[i]
		machines = max(machines, pending.Agents)
		why := ""
		if x.Security {
			why = "security"
		}
		if pending.For != "" {
			why = "for " + pending.For
		}
		rows = append(rows, []string{x.Name, x.Version, x.Arch, why, strconv.Itoa(pending.Agents), meter.Format(x.Size), agoOrDash(pending.Since)})
	}
	if err := cli.PrintTable(out, "No updates match.", []string{"PACKAGE", "VERSION", "ARCH", "REASON", "MACHINES", "SIZE", "FIRST SEEN"}, rows); err != nil {
		return err
	}
	summary := cli.Counted(len(rows), "package") + " selected and " + cli.Counted(p.Left, "other update") + " left out"
	if len(rows) > 0 {
		summary += fmt.Sprintf("; the most needed package is missing on %d of %s", machines, cli.Counted(p.Agents, "machine"))
	}
	fmt.Fprintln(out, summary)
	return nil
}

// printSources shows who has signed the package sources, and which sources are left out.
func (p *preview) printSources(cmd *cobra.Command) {
	for _, s := range p.Sources {
		signed := "signed by " + s.Signer + ", key " + s.Key
		if s.Key == "" {
			signed = "not signed: whoever controls the source or the network path to it decides what it contains"
		} else if s.Signer == "" {
			signed = "signed with the key " + s.Key + ", which this computer cannot check"
		}
		fmt.Fprintln(cmd.ErrOrStderr(), cli.Plain("source "+s.URL+" is "+signed))
		if s.Confirmed && s.Key != "" && s.Signer == "" {
			fmt.Fprintln(cmd.ErrOrStderr(), "  next: you can go on, because each machine checks the signature itself; to check it on this computer too, name the key with "+p.option("--keyring", "keyring: FILE"))
		}
		if !s.Confirmed {
			cli.Warn(cmd, "this computer cannot reach the repository named above, so it cannot verify the package list that the node has sent. The patch set uses that list anyway", "to verify the list, pass the repository's public key with --keyring; or leave the repository out with --confirmed-only")
		}
	}
	for _, s := range p.OtherRelease {
		cli.Warn(cmd, cli.Plain("this set can begin an upgrade of the distribution on "+someOf(s.Agents)+", with packages from "+s.URL+": "+s.Reason),
			"to keep these machines on their current release, use --security, or put the codename of their current release in their apt sources; to upgrade Debian, use --release")
	}
	next := "the packages from this repository will not be updated; to approve them too, repair the repository and run this again"
	if p.Set.Upgrade != nil {
		next = "machines that use this repository will refuse the upgrade; repair or remove the repository, scan these machines, and run this again"
	}
	for _, s := range p.Set.Skipped {
		if len(s.Agents) > 0 {
			s.URL += " of " + someOf(s.Agents)
		}
		cli.Warn(cmd, cli.Plain("left out: "+s.URL+": "+s.Reason), next)
	}
}

// printDryRun shows what machines would do, starting with the largest group of machines.
func (p *preview) printDryRun(cmd *cobra.Command) {
	out, fits, all := cmd.ErrOrStderr(), 0, p.DryRun.Unasked
	unknown := p.DryRun.Unasked
	_, unchecked := p.unchecked()
	for _, a := range p.DryRun.Answers {
		if a.Result == nil {
			continue
		}
		all += a.Agents
		switch {
		case len(a.Result.Kept) > 0:
		case slices.ContainsFunc(a.Members, func(id string) bool { return slices.Contains(unchecked, id) }):
			unknown += a.Agents
		default:
			fits += a.Agents
		}
	}
	unable := ""
	if len(p.MayNotPatch) > 0 {
		unable = fmt.Sprintf(", %d may not patch", len(p.MayNotPatch))
	}
	fmt.Fprintf(out, "dry run: %d of %d machines would install all their updates from the set, %d would keep some back, %d are not known%s\n",
		fits, all+len(p.MayNotPatch), all-fits-unknown, unknown, unable)
	for _, a := range p.DryRun.Answers {
		who := membersOf(a)
		if a.Result == nil {
			cli.Warn(cmd, "the result of the dry run is not known for "+who+": "+cli.Plain(a.Problem), "you can still sign the patch set; to preview the changes on these machines before you sign, repeat the command later or with a longer --rehearse-within")
		} else if lines := p.planLines(a.Result); len(lines) > 0 {
			fmt.Fprintf(out, "%s with %s:\n", who, cli.Plain(a.System))
			cli.PrintIndented(out, lines)
		}
	}
}

// planLines describes what a machine would do besides installing approved packages.
func (p *preview) planLines(r *api.PatchResult) []string {
	lines := rollouts.KeptLines("would keep back ", r.Kept)
	for _, c := range r.Removals {
		if slices.Contains(p.Set.Removals, c.Name) {
			lines = append(lines, "would remove "+c.Name+" "+c.Installed)
		} else {
			lines = append(lines, "updating "+c.For+" requires removing "+c.Name+"; to permit that, use --allow-remove "+c.Name)
		}
	}
	lasting := "a rollback cannot undo the change of "
	if r.Saves {
		lasting = "cannot save for a rollback: "
	}
	lines = append(lines, rollouts.KeptLines(lasting, r.Unsaved)...)
	if !r.Saves && r.Installed > 0 {
		lines = append(lines, "cannot save any package for a rollback (saving requires apt and a current agent): a rollback can reinstall only versions that the repositories still offer, and only while the machine is online")
	}
	return append(lines, rollouts.RemovedLines("would remove unused ", r.Unused)...)
}

func membersOf(a drafting.Answer) string { return machines(a.Agents) + " (" + someOf(a.Members) + ")" }

func machines(n int) string { return cli.Counted(n, "machine") }

// someOf names the first entries of a list, which a node may have shortened.
func someOf(agents []string) string {
	const shown = 5
	return cli.Plain(text.Some(agents, text.Uncounted, shown))
}
