package patches

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/node/conditions"
)

// patchesFlags select patches and machines.
type patchesFlags struct {
	selectors   []string
	cves        []string
	security    bool
	name, below string
	agent, by   string
	limit       int
}

func newPatchesCommand() *cobra.Command {
	var flags patchesFlags
	cmd := &cobra.Command{
		Use:   "patches",
		Short: "Find and install OS updates, fix a CVE, or set up patching",
		Long: `Find and install updates of the operating system.

Without a subcommand, it lists the updates that are missing on the machines.
The list comes from the last scan of each machine, and a scan knows only what is in the
package lists of its machine. Agents scan once a day (agent.scan_interval) and after each
patch set. A machine whose last scan failed, or that cannot see all security updates, is
"unknown". To scan now, and to install the fix for one CVE without waiting for patch day:

  redflag patches scan
  redflag patches fix CVE-2024-3094

SINCE is when a scan first found this version. INSTALLED is the version that most of
these machines have, "-" if an update of another package needs a new one.

FIXES and SEVERITY are what the changelog and the advisories of an update say about the
versions after the installed one. --package lists all CVEs of an update, and --cve the
machines that are missing a fix or have yet to reboot for it. Neither says
whether a machine is vulnerable.

A security update comes from a security source, has a security advisory, or fixes a CVE.
A CVE that the installed version names already is "named again", and does not count.

Updates that a halted or stopped patch set blocks are listed below the table, with the failure.

--below compares versions as the package manager does. To find the machines that do not yet
have openssl 3.0.17, see the examples.`,
		Example: `  redflag patches --security
  redflag patches --cve CVE-2024-3094
  redflag patches --package openssl --below 3.0.17 --by machine
  redflag patches --by machine --select region:eu-west --csv
  redflag patches --agent kiosk-17`,
		Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, err := cli.Connect(cmd)
			if err != nil {
				return err
			}
			if len(flags.cves) > 0 && !cmd.Flags().Changed("by") {
				flags.by = "machine"
			}
			switch flags.by {
			case "package":
				err = listPatches(cmd, client, flags)
			case "machine":
				err = listPatchAgents(cmd, client, flags)
			default:
				err = cli.Usagef("--by %s is not known\n  next: use --by package or --by machine", flags.by)
			}
			if err != nil || (len(flags.cves) == 0 && flags.by == "package") {
				return err
			}
			var totals api.PatchList
			if err := client.Do(cmd.Context(), http.MethodGet, "/v1/patches?"+flags.query().Encode(), nil, &totals); err != nil {
				return err
			}
			if len(flags.cves) > 0 {
				err = explainCVEs(cmd, &totals, flags.cves)
			} else if len(totals.Items) == 0 {
				printEvidence(cmd.ErrOrStderr(), &totals)
			}
			if n := totals.Agents - totals.Scanned; n > 0 {
				cli.Warn(cmd, fmt.Sprintf("this list may be incomplete, because there is no successful scan of %s", machines(n)), "to scan the machines, run: redflag patches scan")
			}
			return err
		},
	}
	f := cmd.Flags()
	f.BoolVar(&flags.security, "security", false, "only security updates")
	f.StringVar(&flags.name, "package", "", "only this package")
	f.StringVar(&flags.below, "below", "", "only machines on which the package named by --package is older than this version")
	f.StringSliceVar(&flags.cves, "cve", nil, "only updates that fix this CVE; lists machines instead of packages unless --by is given; may be repeated")
	f.StringVar(&flags.by, "by", "package", "list by package or by machine")
	f.StringVar(&flags.agent, "agent", "", "only the machine of this agent")
	f.StringArrayVar(&flags.selectors, "select", nil, cli.SelectHelp)
	f.IntVar(&flags.limit, "limit", 0, "maximum number of rows; 0 for all")
	cli.AddClientFlags(cmd)
	cli.AddCSVFlag(cmd)
	cmd.PersistentFlags().Bool("json", false, "print JSON instead of a table")
	cmd.AddCommand(newPatchesAccept(), newPatchesApprove(), newPatchesExclude(), newPatchesFix(), newPatchesPrefetch(), newPatchesRun(), newPatchesScan(), newPatchesSets(), newPatchesSetup())
	return cmd
}

func (f patchesFlags) query() url.Values {
	q := url.Values{"select": f.selectors, "cve": f.cves, "limit": {"1000"}}
	if f.agent != "" {
		q.Add("select", "agent:"+f.agent)
	}
	if f.security {
		q.Set("security", "true")
	}
	for key, value := range map[string]string{"package": f.name, "below": f.below} {
		if value != "" {
			q.Set(key, value)
		}
	}
	return q
}

func listPatches(cmd *cobra.Command, client *api.Client, flags patchesFlags) error {
	q := flags.query()
	var all api.PatchList
	for {
		var page api.PatchList
		if err := client.Do(cmd.Context(), http.MethodGet, "/v1/patches?"+q.Encode(), nil, &page); err != nil {
			return err
		}
		page.Items = append(all.Items, page.Items...)
		all = page
		if flags.limit > 0 && len(all.Items) >= flags.limit {
			all.Items = all.Items[:flags.limit]
			break
		}
		if page.Next == "" {
			break
		}
		q.Set("after", page.Next)
	}
	all.Next = ""
	if cli.WantsCSV(cmd) && !cli.WantsJSON(cmd) {
		return printPatchesCSV(cmd, all)
	}
	blocks := blocksOf(cli.Blocks(cmd, q["select"]...), all.Items)
	if cli.WantsJSON(cmd) {
		return cli.PrintJSON(cmd.OutOrStdout(), struct {
			api.PatchList
			Blocks []api.PatchBlock `json:"blocks,omitempty"`
		}{all, blocks})
	}
	err := printPatches(cmd, all)
	cli.PrintBlocks(cmd, blocks, cli.SomeVersions)
	return err
}

// blocksOf returns the blocks that have any of the updates, each with only these.
func blocksOf(all []api.PatchBlock, updates []api.Patch) (blocks []api.PatchBlock) {
	listed := map[[2]string]bool{}
	for _, p := range updates {
		listed[[2]string{p.Package, p.Candidate}] = true
	}
	for _, b := range all {
		b.Versions = slices.DeleteFunc(b.Versions, func(v api.PackageVersion) bool { return !listed[[2]string{v.Name, v.Version}] })
		if len(b.Versions) > 0 {
			blocks = append(blocks, b)
		}
	}
	return blocks
}

func printPatches(cmd *cobra.Command, list api.PatchList) error {
	rows := make([][]string, 0, len(list.Items))
	for _, p := range list.Items {
		installed := cli.OrDash(strings.Join(p.Installed[:min(1, len(p.Installed))], ""))
		if len(p.Installed) > 1 {
			installed += ", …"
		}
		agents := strconv.Itoa(p.Agents)
		agents += keptNote(p)
		rows = append(rows, []string{p.Package, installed, p.Candidate, cli.YesOrDash(p.Security), agents, agoOrDash(p.Since), cli.OrDash(string(p.Severity)), fixesCell(p.Fixes)})
	}
	empty := "No machine is missing such an update."
	if list.Scanned+list.Unknown == 0 {
		empty = "No machine has been scanned.\n  next: to scan the machines, run: redflag patches scan"
	}
	if err := cli.PrintTable(cmd.OutOrStdout(), empty, []string{"PACKAGE", "INSTALLED", "CANDIDATE", "SECURITY", "MACHINES", "SINCE", "SEVERITY", "FIXES"}, rows); err != nil || list.Scanned+list.Unknown == 0 {
		return err
	}
	printFixes(cmd.OutOrStdout(), list.Items)
	return printPatchTotals(cmd, cmd.OutOrStdout(), list)
}

// printPatchTotals says how many machines lack updates, and what the list may miss.
func printPatchTotals(cmd *cobra.Command, w io.Writer, list api.PatchList) error {
	text := fmt.Sprintf("\n%d of %d scanned machines have all their updates, %d are missing security updates", list.Scanned-list.Outdated-list.BlindOnly-list.RestartOnly, list.Scanned, list.Insecure)
	if !list.InsecureSince.IsZero() {
		text += ", the oldest known for " + strings.TrimSuffix(cli.Ago(list.InsecureSince), " ago")
	}
	if list.Reboot > 0 {
		text += fmt.Sprintf("; %d should reboot", list.Reboot)
	}
	text += "."
	if missing := list.Agents - list.Scanned - list.Unknown; missing > 0 {
		text += fmt.Sprintf(" %d more have no scan yet.", missing)
	}
	if list.Unknown > 0 {
		text += fmt.Sprintf("\nunknown: %s whose last scan failed; redflag patches --by machine says why", machines(list.Unknown))
	}
	if list.Unread > 0 {
		text += fmt.Sprintf("\nthere may be more security updates: the nodes have yet to read %s, so check again later", cli.Counted(list.Unread, "changelog"))
	}
	if list.Blind > 0 {
		text += fmt.Sprintf("\nunknown: %s that may be missing more updates than are listed; redflag patches --by machine says why", machines(list.Blind))
	}
	if list.SelfUpgrading > 0 {
		text += fmt.Sprintf("\nautomatic updates are on for %s, and can install versions that you have not approved", machines(list.SelfUpgrading))
	}
	_, err := fmt.Fprintf(w, "%s\noldest scan: %s; oldest package lists on any machine: %s\n", text, cli.Ago(list.OldestScan), cli.Ago(list.OldestLists))
	if !list.OldestLists.IsZero() && time.Since(list.OldestLists) > api.EvidenceLife {
		cli.Warn(cmd, "at least one machine has old package lists, so its scan may not show all missing updates", conditions.Remedy(api.CaveatOldLists, "NAME"))
	}
	return err
}

// keptNote says why machines would not install an update, or is "".
func keptNote(p api.Patch) string {
	var notes []string
	if p.Held > 0 && !slices.Contains(p.Kept, api.KeptPin) {
		notes = append(notes, fmt.Sprintf("%d on hold", p.Held))
	}
	if p.Excluded > 0 {
		notes = append(notes, fmt.Sprintf("%d excluded", p.Excluded))
	}
	for _, cause := range p.Kept {
		if cause != api.KeptHold || slices.Contains(p.Kept, api.KeptPin) {
			notes = append(notes, cause.Words())
		}
	}
	if len(notes) == 0 {
		return ""
	}
	return " (" + strings.Join(notes, ", ") + ")"
}

func listPatchAgents(cmd *cobra.Command, client *api.Client, flags patchesFlags) error {
	agents, err := api.List[api.PatchAgent](cmd.Context(), client, "/v1/patches/agents", flags.query(), flags.limit)
	if err != nil {
		return err
	}
	if cli.WantsJSON(cmd) {
		return cli.PrintJSON(cmd.OutOrStdout(), agents)
	}
	if cli.WantsCSV(cmd) {
		return cli.PrintCSV(cmd.OutOrStdout(), agents, patchAgentCSV)
	}
	header := []string{"AGENT", "REGION", "OUTDATED", "SECURITY", "SINCE", "REBOOT", "SCANNED"}
	if flags.name != "" {
		header = append(header, "INSTALLED", "CANDIDATE")
	}
	if len(flags.cves) > 0 {
		header = append(header, "FIXED BY")
	}
	rows := make([][]string, 0, len(agents))
	for _, a := range agents {
		row := []string{a.Agent, a.Region, strconv.Itoa(a.Outdated), strconv.Itoa(a.Security), agoOrDash(a.Since), cli.YesOrDash(a.Restart() != ""), cli.Ago(a.Scanned)}
		if flags.name != "" {
			row = append(row, cli.OrDash(a.Installed), a.Candidate)
		}
		if len(flags.cves) > 0 {
			if a.NamedAgain {
				a.Fixing += namedAgain
			}
			if a.NotRunning {
				a.Fixing += " (installed, not running)"
			}
			row = append(row, cli.OrDash(a.Fixing))
		}
		if a.Problem != "" {
			row[2], row[3] = "unknown", "unknown"
			cli.Warn(cmd, "the last scan of "+a.Agent+" failed: "+cli.Plain(a.Problem), "fix that error on the machine, then scan again: redflag patches scan --to agent:"+a.Agent)
		}
		if a.Problem == "" && a.Caveat.Cause != "" && a.Caveat.Cause != api.CaveatRestart {
			row[3] += " or more"
			cli.Warn(cmd, a.Agent+" may be missing more updates than are listed: "+cli.Plain(a.Caveat.Cause.Words()+": "+a.Caveat.Reason), conditions.Remedy(a.Caveat.Cause, a.Agent))
		}
		rows = append(rows, row)
	}
	return cli.PrintTable(cmd.OutOrStdout(), "No scanned machine is missing such an update.", header, rows)
}

// agoOrDash is cli.Ago for a time that may be unknown.
func agoOrDash(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return cli.Ago(t)
}
