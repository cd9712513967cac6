package execute

import (
	"slices"

	"redflag/agent/fetch"
	"redflag/agent/fetch/link"
	"redflag/api"
)

// updateTerms tells a task's download job its current priority, what it downloads, and whether it may wait for a lost link. Call
// updateTerms after each change of a field that it reads. The caller holds Executor.mu.
func (t *task) updateTerms() {
	readsPackages := slices.Contains([]api.Kind{api.KindPrefetchPatches, api.KindRehearsePatches, api.KindScan}, t.cmd.Kind)
	terms := fetch.Terms{
		Priority:     t.priority(),
		Packages:     t.hasRight(useOfFiles) && (readsPackages || t.payload == api.InstallPatches),
		Images:       t.hasRight(useOfFiles) && (t.cmd.Kind == api.KindPrefetchImage || t.pulls),
		CountsBytes:  t.countsBytes,
		WaitsForLink: t.mayWaitForLink,
		Changing:     t.hasRight(useOfMachine) || t.hasRight(uncancellable),
		Waiting:      t.progress.Waiting,
	}
	if t.stalled {
		terms.Stalled = waitsForLink
	}
	t.job.SetTerms(terms)
}

// priority returns how a task's downloads compete for the link and the data cap. The caller holds e.mu.
func (t *task) priority() link.Priority {
	switch {
	case t.isUrgent(), t.hasRight(uncancellable):
		return link.Urgent
	case t.cmd.Kind == api.KindPrefetchPatches, t.cmd.Kind == api.KindPrefetchImage:
		return link.Prefetch
	}
	return link.Normal
}

// retryAfterImport lets the tasks that wait for the link make another attempt, because a USB stick may have brought their files.
func (e *Executor) retryAfterImport() {
	e.update(func() {
		for _, t := range e.tasks {
			if t.needs == needsNode {
				t.needs = needsLink
			}
		}
	})
}
