package patches

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

// fixesCell names the newest CVE of an update. A question mark says that there may be more.
func fixesCell(f api.Fixes) string {
	words := slices.Clone(f.CVEs[:min(1, len(f.CVEs))])
	if f.CVECount > 1 {
		words = append(words, fmt.Sprintf("+%d", f.CVECount-1))
	}
	if f.Incomplete != "" {
		words = append(words, "?")
	}
	return cli.OrDash(strings.Join(words, " "))
}

// printFixes explains the question marks, and lists all CVEs if all patches belong to one package.
func printFixes(w io.Writer, patches []api.Patch) {
	const perLine, named = 5, 3
	one := !slices.ContainsFunc(patches, func(p api.Patch) bool { return p.Package != patches[0].Package })
	reasons := map[string][]string{}
	for _, p := range patches {
		if p.Incomplete != "" {
			reasons[p.Incomplete] = append(reasons[p.Incomplete], p.Package)
		}
		if one && p.CVECount > 1 && p.CVECount == len(p.CVEs) {
			fmt.Fprintf(w, "\n%s %s fixes:\n", p.Package, p.Candidate)
			for line := range slices.Chunk(p.CVEs, perLine) {
				fmt.Fprintln(w, " ", strings.Join(line, "  "))
			}
		}
	}
	if len(reasons) > 0 {
		fmt.Fprintln(w, "\n? may fix more:")
	}
	for _, reason := range slices.Sorted(maps.Keys(reasons)) {
		names := reasons[reason]
		if len(names) > named {
			names = append(names[:named], fmt.Sprintf("%d more", len(names)-named))
		}
		fmt.Fprintf(w, "  %s: %s\n", strings.Join(names, ", "), reason)
	}
}

// explainCVEs says what the answer to --cve does not prove.
func explainCVEs(cmd *cobra.Command, client *api.Client, flags patchesFlags) error {
	var list api.PatchList
	if err := client.Do(cmd.Context(), http.MethodGet, "/v1/patches?"+flags.query().Encode(), nil, &list); err != nil {
		return err
	}
	w := cmd.ErrOrStderr()
	switch {
	case len(list.Items) == 0:
		fmt.Fprintln(w, "This does not prove that the machines are safe: they may have the fix, or their distribution has released none.")
	case list.Items[0].CVECount == 0:
		return api.Errorf(api.CodeInvalid, "this node does not know CVEs, and has ignored --cve").WithHint("upgrade the node")
	default:
		fmt.Fprintf(w, "\nThese machines lack an update that fixes it. A changelog does not say whether they are vulnerable.\n  next: redflag patches approve VERSION --cve %s\n", strings.Join(flags.cves, ","))
	}
	warnUnsure(cmd, list.Unsure)
	if n := list.Agents - list.Scanned; n > 0 {
		cli.Warn(cmd, fmt.Sprintf("machines without a successful scan: %d", n), "redflag rollout create --kind scan --to all")
	}
	return nil
}

func warnUnsure(cmd *cobra.Command, updates int) {
	if updates > 0 {
		cli.Warn(cmd, fmt.Sprintf("--cve can miss updates whose changelog is not fully known: %d", updates), "redflag patches marks them with ? and says why")
	}
}
