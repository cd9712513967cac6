package state

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"redflag/api"
)

// maxBlockAgents is the maximum number of failed machines that a block lists.
const maxBlockAgents = 20

// addSuspects adds to block b the machines on which the assigned patch set has failed, and the package versions that
// may be at fault. After a halt, those are the versions that the failed machines report. If the machines report none,
// or an operator stopped the set, all versions of the set are added. Versions that a set in spared also contains are
// left out. No versions are added after a halt whose failures changed nothing on the machines.
func (t *tx) addSuspects(b *block, a *assignment, spared ...*assignment) {
	t.eachFailure(a, func(_ *rolloutRow, ordinal uint32, row *executionRow) { b.addFailedAgent(ordinal, row) })
	b.FirstInstall = t.firstInstallOf(a)
	if a.set == nil {
		return
	}
	var versions []api.PackageVersion
	if b.Cause == api.BlockHalted {
		versions = slices.Collect(maps.Keys(t.reportedSuspects(a)))
	}
	innocent := b.Cause == api.BlockHalted && t.hasOnlyHarmlessFailures(a)
	if len(versions) == 0 && !innocent {
		versions = slices.Clone(a.set.row.Versions)
	}
	for _, later := range spared {
		versions = slices.DeleteFunc(versions, later.set.has)
	}
	b.addVersions(versions)
}

// firstInstallOf returns the earliest time at which a machine has finished its command in the first rollout of a patch
// set. It returns the zero time if none has.
func (t *tx) firstInstallOf(a *assignment) (first time.Time) {
	t.eachExecution(a.row.Rollout, func(_ uint32, row *executionRow) {
		ran := !row.EndedAt.IsZero() && (isSuccess(row.State) || row.countsAsFailure())
		if ran && (first.IsZero() || row.EndedAt.Before(first)) {
			first = row.EndedAt
		}
	})
	return first
}

// hasOnlyHarmlessFailures reports whether all failed commands of a patch set failed before they changed their machines.
// Such failures say nothing about the set's package versions.
func (t *tx) hasOnlyHarmlessFailures(a *assignment) bool {
	harmless := 0
	others := 0
	t.eachFailure(a, func(r *rolloutRow, ordinal uint32, row *executionRow) {
		if t.isHarmlessFailure(r, ordinal, row) {
			harmless++
		} else {
			others++
		}
	})
	return others == 0 && (harmless > 0 || a.set.isReleaseUpgrade())
}

// isFirstHarmfulFailure reports whether command c is the first failure of a halted patch set that the set's packages
// may have caused. In that case, all other failed commands failed before they changed their machines.
func (t *tx) isFirstHarmfulFailure(a *assignment, c *command, row *executionRow) bool {
	if t.isHarmlessFailure(&c.rollout, c.ordinal, row) {
		return false
	}
	if a.set.isReleaseUpgrade() {
		return true
	}
	first := true
	t.eachFailure(a, func(r *rolloutRow, ordinal uint32, other *executionRow) {
		first = first && (ordinal == c.ordinal || t.isHarmlessFailure(r, ordinal, other))
	})
	return first
}

// isHarmlessFailure reports whether a command failed without changing the machine and without naming a failed package.
// An upgrade of the OS release often fails like that on machines that are not ready for the upgrade.
func (t *tx) isHarmlessFailure(r *rolloutRow, ordinal uint32, row *executionRow) bool {
	return row.failedBeforeChange() || t.reportsNoChange(r, ordinal, row)
}

// reportsNoChange reports whether the agent has said, for every try of a failed command, that it changed nothing and
// that no package failed.
func (t *tx) reportsNoChange(r *rolloutRow, ordinal uint32, row *executionRow) bool {
	if !row.State.Failed() {
		return false
	}
	for try := 1; try <= row.try(); try++ {
		if result := t.patchResultOf(r, ordinal, try); !result.Unchanged || len(result.Failed) > 0 {
			return false
		}
	}
	return true
}

// reportedSuspects returns the package versions that may have caused any failure of the assigned patch set.
func (t *tx) reportedSuspects(a *assignment) map[api.PackageVersion]bool {
	reported := map[api.PackageVersion]bool{}
	t.eachFailure(a, func(r *rolloutRow, ordinal uint32, row *executionRow) {
		for _, v := range t.suspectVersionsOf(r, ordinal, row) {
			reported[v] = true
		}
	})
	return reported
}

// remainingSuspects returns the package versions that were blocked when a patch set halted. It leaves out the versions
// that a later abort has added to the same block.
func (t *tx) remainingSuspects(halt *block, a *assignment) []api.PackageVersion {
	reported := t.reportedSuspects(a)
	return slices.DeleteFunc(slices.Clone(halt.Versions), func(v api.PackageVersion) bool { return len(reported) > 0 && !reported[v] })
}

// setsRolledOutSince returns the patch sets that were rolled out after a halt, and are neither stopped nor blocked. A
// set is also returned if it has halted only because no canary (early test machine) could test it. The failure that led
// to the earlier halt may have broken that canary.
func (x *index) setsRolledOutSince(halt *stopRow) (sets []*assignment) {
	for _, a := range x.assignments {
		stop := a.row.Stop
		goesOn := stop == nil || (stop.Halt != nil && stop.Halt.Cause == haltUntried)
		if a.set == nil || !goesOn || a.row.Index < halt.Index {
			continue
		}
		if !slices.ContainsFunc(x.blocks, func(b *block) bool { return b.holdsBack(a.delivery()) }) {
			sets = append(sets, a)
		}
	}
	return sets
}

// addFailureToBlock adds a machine and its suspect versions to the block of a patch set, if the machine fails after
// the set has already halted.
func (t *tx) addFailureToBlock(c *command, row *executionRow) {
	if !c.rollout.installsPatchSet() || !row.countsAsFailure() {
		return
	}
	x := t.machine.index
	a := x.haltableAssignment(&c.rollout)
	if a == nil || !a.row.Stop.isHaltForFailures() {
		return
	}
	blocksNothing := !slices.ContainsFunc(x.blocks, func(b *block) bool { return b.Decided == a.row.Index })
	if blocksNothing && t.isFirstHarmfulFailure(a, c, row) {
		t.blockStoppedSet(a, nil)
	}
	b := x.blockOf(a, a.row.Scope)
	if b == nil {
		return
	}
	before := len(b.Failed) + len(b.Versions)
	b.addFailedAgent(c.ordinal, row)
	b.addVersions(t.suspectVersionsOf(&c.rollout, c.ordinal, row))
	if len(b.Failed)+len(b.Versions) > before {
		t.putBlock(b)
	}
}

// addFailedAgent adds an agent to the block's list of failed machines, and stores the first failure's message. It
// skips an agent that timed out before it began.
func (b *block) addFailedAgent(ordinal uint32, row *executionRow) {
	if len(b.Failed) == maxBlockAgents || slices.Contains(b.Failed, ordinal) || row.timedOutUnchanged() {
		return
	}
	if len(b.Failed) == 0 {
		b.Failure = truncate(cmp.Or(row.Evidence.Problem, cmp.Or(row.Failure, &api.Failure{}).Message), maxProblem)
	}
	b.Failed = append(b.Failed, ordinal)
}

// failedBeforeChange reports whether a command has failed without any of its tries changing the machine.
func (x *executionRow) failedBeforeChange() bool {
	return x.timedOutUnchanged() || (x.Failure != nil && leavesUnchanged(x.Failure) && !x.earlierTryMayHaveChanged())
}

// timedOutUnchanged reports whether a command timed out before it began to change the machine.
func (x *executionRow) timedOutUnchanged() bool {
	return x.State == api.StateTimedOut && x.Late == nil && !x.Evidence.Began && x.Evidence.Concern == ""
}

// eachFailure calls f for each failed command that counts towards halting the assigned version. Failures of late
// machines, which got the version after the original rollout, always count. Failures in the original rollout count too,
// unless the late machines caused the halt. f must not write to the store.
func (t *tx) eachFailure(a *assignment, f func(r *rolloutRow, ordinal uint32, row *executionRow)) {
	stop := a.row.Stop
	byLate := stop != nil && stop.Halt != nil && stop.Halt.Cause == haltLate
	var first rolloutRow
	if !byLate && t.get(idKey(keyRollout, a.row.Rollout), &first) {
		t.eachExecution(first.ID, func(ordinal uint32, row *executionRow) {
			if row.countsAsFailure() {
				f(&first, ordinal, row)
			}
		})
	}
	for _, ordinal := range a.lateFailed.ToArray() {
		for _, id := range t.rolloutsOf(ordinal) {
			var r rolloutRow
			var row executionRow
			counts := t.get(idKey(keyRollout, id), &r) && t.machine.index.haltableAssignment(&r) == a
			if counts && t.get(executionKey(id, ordinal), &row) && row.countsAsFailure() {
				f(&r, ordinal, &row)
			}
		}
	}
}

// rolloutsOf returns the IDs of the rollouts in an agent's history, and of the active rollouts in which it has
// stopped responding.
func (t *tx) rolloutsOf(ordinal uint32) (ids []string) {
	prefix := historyCountKey(ordinal)
	head := agentHistoryKey(ordinal, 0, "")
	t.fail(scanRows(t.batch, head, prefixEnd(prefix), func(key, _ []byte) (bool, error) {
		ids = append(ids, string(key[len(head):]))
		return true, nil
	}))
	for _, r := range t.machine.index.active {
		if r.lost.Contains(ordinal) {
			ids = append(ids, r.row.ID)
		}
	}
	return ids
}

// suspectVersionsOf returns the package versions that may have caused a command to fail. These are the versions that
// failed to install. If no version failed to install, the suspects are the versions that any try of the command
// changed. If the agent has reported no versions, all versions of the patch set are suspect.
func (t *tx) suspectVersionsOf(r *rolloutRow, ordinal uint32, row *executionRow) []api.PackageVersion {
	s := t.machine.index.patchSetOf(r)
	if s == nil || row.timedOutUnchanged() || t.reportsNoChange(r, ordinal, row) {
		return nil
	}
	last := t.patchResultOf(r, ordinal, row.try())
	failed := s.selectVersions(func(_ int, v api.PackageVersion) bool {
		return slices.ContainsFunc(last.Failed, func(p api.KeptPackage) bool { return p.Name == v.Name && p.Version == v.Version })
	})
	switch {
	case len(failed) > 0 && !last.Cut:
		return failed
	case last.Versions == nil && row.failedBeforeChange():
		return nil
	case last.Versions == nil:
		return s.row.Versions
	}
	for try := 1; try <= row.try(); try++ {
		if versions := t.patchResultOf(r, ordinal, try).Versions; versions != nil {
			failed = append(failed, s.selectVersions(func(i int, _ api.PackageVersion) bool { return versions.Changed.Has(i) })...)
		}
	}
	return failed
}

// patchResultOf returns the patch result that an agent reported for one try of a command, or an empty result.
func (t *tx) patchResultOf(r *rolloutRow, ordinal uint32, try int) *api.PatchResult {
	var log api.ExecutionLog
	t.get(logKey(r.ID, ordinal, try), &log)
	return cmp.Or(log.Patches, &api.PatchResult{})
}

// selectVersions returns the set's versions for which want returns true, plus the same versions for other
// architectures.
func (s *patchSet) selectVersions(want func(position int, v api.PackageVersion) bool) (versions []api.PackageVersion) {
	wanted := map[[2]string]bool{}
	for i, v := range s.row.Versions {
		if want(i, v) {
			wanted[[2]string{v.Name, v.Version}] = true
		}
	}
	for _, v := range s.row.Versions {
		if wanted[[2]string{v.Name, v.Version}] {
			versions = append(versions, v)
		}
	}
	return versions
}
