package rollouts

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

// printPatchResult shows what a patch set has done on a machine, if r is not nil.
func printPatchResult(out io.Writer, r *api.PatchResult) {
	if r == nil {
		return
	}
	if r.Unhealthy != "" {
		cli.PrintIndented(out, []string{"still unhealthy: " + r.Unhealthy})
		if r.Versions == nil { // a rollback reports nothing else
			return
		}
	}
	lines := slices.Concat(
		[]string{fmt.Sprintf("packages installed: %d", r.Installed)}, KeptLines("kept back ", r.Kept), KeptLines("failed ", r.Failed),
		RemovedLines("removed ", r.Removals), RemovedLines("removed unused ", r.Unused), KeptLines("not saved for a rollback: ", r.Unsaved),
	)
	for _, s := range r.Sources {
		lines = append(lines, "source not used: "+s.URL+": "+s.Reason)
	}
	if r.Cut {
		lines = append(lines, "and more")
	}
	cli.PrintIndented(out, lines)
}

// keptReason says in one line why a command has kept updates back.
func keptReason(r *api.PatchResult) string {
	lines := KeptLines("", r.Kept)
	if r.Cut {
		lines = append(lines, "and more")
	}
	return strings.Join(lines, "; ")
}

// KeptLines returns a line for each package that is kept back. verb begins each line.
func KeptLines(verb string, all []api.KeptPackage) (lines []string) {
	for _, k := range all {
		lines = append(lines, verb+k.Name+" "+k.Version+": "+k.Reason)
	}
	return lines
}

// RemovedLines returns a line for each package that is removed. verb begins each line.
func RemovedLines(verb string, all []api.PackageChange) (lines []string) {
	for _, c := range all {
		lines = append(lines, verb+c.Name+" "+c.Installed)
	}
	return lines
}
