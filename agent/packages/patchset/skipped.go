package patchset

import (
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/distro/sources"
)

// NotFrozen returns why the set lacks a package source of the machine. url is the URL of the source's index,
// or of the index's directory.
func (j *Job) NotFrozen(url string) string {
	if i := indexOf(j.Foreign, url); i >= 0 {
		return j.Foreign[i].Reason
	}
	if i := indexOf(j.Set.Skipped, url); i >= 0 {
		return "left out at the approval: " + j.Set.Skipped[i].Reason
	}
	return "it is not in the patch set; scan the machine and approve a new set"
}

func indexOf(skipped []api.SkippedSource, url string) int {
	return slices.IndexFunc(skipped, func(s api.SkippedSource) bool {
		return s.URL == url || s.URL == url+"InRelease" || s.URL == url+"Release"
	})
}

// NoSources returns the error for a machine that can use none of its package sources.
func NoSources(class api.ErrorClass, skipped []api.SkippedSource) error {
	reasons := []string{"the machine can use none of the repositories in the patch set"}
	for _, s := range skipped {
		reasons = append(reasons, s.URL+": "+s.Reason)
	}
	return api.Failf(class, "%s", strings.Join(reasons, "; "))
}

// KeepSkipped keeps back an update that the machine's usable sources lack, if a skipped source may
// have it, and reports whether it did. Otherwise the update is for machines with other sources.
func (j *Job) KeepSkipped(plan *Plan, p api.PatchPackage, installed string) bool {
	for _, s := range plan.Result.Sources {
		if j.misses(plan, s.URL) && j.mayHave(s.URL, p) {
			plan.KeepBack(api.PackageChange{Name: p.Name, Arch: p.Arch, Installed: installed, Version: p.Version}, api.KeptSource, s.URL+": "+s.Reason)
			return true
		}
	}
	return false
}

// misses reports whether a skipped source can have approved updates at all. A local source has none.
// A source left out at approval is usually a dead vendor source, and has none either. The exception is
// the machine's only source of a suite: the set may have another mirror of that suite.
func (j *Job) misses(plan *Plan, url string) bool {
	if indexOf(j.Foreign, url) >= 0 { // its updates are for other machines
		return false
	}
	if indexOf(j.Set.Skipped, url) < 0 {
		return strings.HasPrefix(url, "http") || !strings.Contains(url, ":") // no colon: the ID of a repository whose mirrors are unknown
	}
	_, suite, ok := strings.Cut(url, "/dists")
	return ok && !slices.ContainsFunc(plan.Used, func(used string) bool { return strings.HasSuffix(used, suite) })
}

// mayHave reports whether p comes from the source at url, or from a source that url may mirror.
func (j *Job) mayHave(url string, p api.PatchPackage) bool {
	below := func(prefix string) bool {
		return slices.ContainsFunc(p.Origins, func(origin string) bool { return strings.HasPrefix(origin, prefix) })
	}
	from := func(index string) bool { return below(sources.Root(index)) }
	if !slices.ContainsFunc(j.Set.Indexes, func(i api.FrozenIndex) bool { return from(i.Origins[0]) }) { // it lies above its repository
		parts := strings.SplitAfterN(url, "/", 4)
		return below(strings.Join(parts[:min(len(parts), 3)], "")) // the scheme and the host
	}
	if slices.ContainsFunc(j.Set.Indexes, func(i api.FrozenIndex) bool { return strings.HasPrefix(i.Origins[0], url) }) {
		return from(url)
	}
	_, suite, _ := strings.Cut(url, "/dists")
	return slices.ContainsFunc(j.Set.Indexes, func(i api.FrozenIndex) bool { return strings.Contains(i.Origins[0], suite) && from(i.Origins[0]) })
}
