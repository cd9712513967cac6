package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"redflag/api"
)

// printPatchResult shows what a patch set has done on a machine, if r is not nil.
func printPatchResult(out io.Writer, r *api.PatchResult) {
	if r == nil {
		return
	}
	lines := slices.Concat(
		[]string{fmt.Sprintf("packages installed: %d", r.Installed)}, keptLines("kept back ", r.Kept), keptLines("failed ", r.Failed),
		removedLines("removed ", r.Removals), removedLines("removed unused ", r.Unused),
	)
	for _, s := range r.Sources {
		lines = append(lines, "source not used: "+s.URL+": "+s.Reason)
	}
	if r.Cut {
		lines = append(lines, "and more")
	}
	printIndented(out, lines)
}

// keptReason says in one line why a command has kept updates back.
func keptReason(r *api.PatchResult) string {
	lines := keptLines("", r.Kept)
	if r.Cut {
		lines = append(lines, "and more")
	}
	return strings.Join(lines, "; ")
}

func keptLines(verb string, all []api.KeptPackage) (lines []string) {
	for _, k := range all {
		lines = append(lines, verb+k.Name+" "+k.Version+": "+k.Reason)
	}
	return lines
}

func removedLines(verb string, all []api.PackageChange) (lines []string) {
	for _, c := range all {
		lines = append(lines, verb+c.Name+" "+c.Installed)
	}
	return lines
}
