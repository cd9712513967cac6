package patches

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/text"
)

// namedAgain marks a CVE that the installed version names already.
const namedAgain = " (named again)"

// fixedCVEs returns the listed CVEs that an update fixes, without those that it only names again.
func fixedCVEs(f api.Fixes) []string {
	return slices.DeleteFunc(slices.Clone(f.CVEs), func(id string) bool { return slices.Contains(f.NamedAgain, id) })
}

// fixesCell names the newest CVE that an update fixes. A question mark says that there may be more.
func fixesCell(f api.Fixes) string {
	var words []string
	ids, count, mark := fixedCVEs(f), f.CVECount-len(f.NamedAgain), ""
	if count == 0 {
		ids, count, mark = f.NamedAgain, f.CVECount, namedAgain
	}
	words = append(words, ids[:min(1, len(ids))]...)
	if count > len(words) {
		words = append(words, fmt.Sprintf("+%d", count-len(words)))
	}
	if count > 0 {
		words[len(words)-1] += mark
	}
	if f.Incomplete != "" {
		words = append(words, "?")
	}
	return cli.OrDash(strings.Join(words, " "))
}

// printFixes explains the question marks, and lists all CVEs if all patches belong to one package.
func printFixes(w io.Writer, patches []api.Patch) {
	const named = 3
	one := !slices.ContainsFunc(patches, func(p api.Patch) bool { return p.Package != patches[0].Package })
	reasons := map[string][]string{}
	for _, p := range patches {
		if p.Incomplete != "" {
			reasons[p.Incomplete] = append(reasons[p.Incomplete], p.Package)
		}
		if one && p.CVECount > 1 && p.CVECount == len(p.CVEs) {
			printCVEs(w, p.Package+" "+p.Candidate+" fixes", fixedCVEs(p.Fixes))
			printCVEs(w, p.Package+" "+p.Candidate+" also mentions these CVEs, as the installed version already does", p.NamedAgain)
		}
	}
	if len(reasons) > 0 {
		fmt.Fprintln(w, "\nUpdates marked with ? may fix more CVEs than are listed:")
	}
	for _, reason := range slices.Sorted(maps.Keys(reasons)) {
		names := reasons[reason]
		fmt.Fprintf(w, "  %s: %s\n", text.Some(names, len(names), named), reason)
	}
}

func printCVEs(w io.Writer, heading string, ids []string) {
	const perLine = 5
	if len(ids) > 0 {
		fmt.Fprintf(w, "\n%s:\n", heading)
	}
	for line := range slices.Chunk(ids, perLine) {
		fmt.Fprintln(w, " ", strings.Join(line, "  "))
	}
}

// onlyNamedAgain reports whether none of the patches fixes one of the CVEs, although they name them.
func onlyNamedAgain(patches []api.Patch, cves []string) bool {
	for _, p := range patches {
		for _, s := range cves {
			// The list of CVEs may be shortened, so a CVE that it lacks may be fixed.
			id, _ := api.ParseCVE(s) // the node has checked it
			if !slices.Contains(p.NamedAgain, id) && (slices.Contains(p.CVEs, id) || len(p.CVEs) < p.CVECount) {
				return false
			}
		}
	}
	return true
}

// explainCVEs says what the answer to --cve does not prove.
func explainCVEs(cmd *cobra.Command, list *api.PatchList, cves []string) error {
	w := cmd.ErrOrStderr()
	if list.NotRunning > 0 {
		fmt.Fprintf(w, "\nThe fix is installed on %s, but the old code may run until a reboot.\n  next: to reboot them by their policy's rules, run: redflag patches fix %s\n", machines(list.NotRunning), strings.Join(cves, " "))
	}
	switch {
	case len(list.Items) == 0 && list.NotRunning > 0:
		fmt.Fprintln(w, evidenceAge(list.OldestScan, list.OldestLists))
	case len(list.Items) == 0:
		fmt.Fprintln(w, provesNothing)
		printEvidence(w, list)
	case onlyNamedAgain(list.Items, cves):
		fmt.Fprintln(w, "\nThe changelogs of the installed versions already mention this CVE. The changelogs of the updates mention the CVE again, so the updates may repair, complete or revert the earlier fix. Read the changelog of each update to decide whether you need it.")
	default:
		fmt.Fprintf(w, "\nThese machines are missing an update that fixes the CVE, according to its changelog. A changelog does not say whether the machines are vulnerable.\n  next: to install the update, run: redflag patches fix %s\n", strings.Join(cves, " "))
	}
	warnUnsure(cmd, list.Unsure)
	if n := list.Reboot - list.NotRunning; n > 0 {
		cli.Warn(cmd, fmt.Sprintf("%s should reboot, and may run old code until then, even if the fix is installed", cli.Counted(n, "other machine")), "redflag patches --by machine shows which machines should reboot")
	}
	return nil
}

// printEvidence follows the answer that no machine lacks an update.
func printEvidence(w io.Writer, list *api.PatchList) {
	fmt.Fprintf(w, "%s\n  next: %s\n", evidenceAge(list.OldestScan, list.OldestLists), scanAgain)
}

func warnUnsure(cmd *cobra.Command, updates int) {
	if updates > 0 {
		cli.Warn(cmd, fmt.Sprintf("the search for a CVE can miss a fix, because the changelog is not fully known for %s", cli.Counted(updates, "update")), "redflag patches marks these updates with ? and says why")
	}
}
