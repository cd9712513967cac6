package state

import (
	"cmp"
	"maps"
	"slices"

	"redflag/api"
)

// maxBlockAgents is how many failed machines a block names.
const maxBlockAgents = 20

// findSuspects adds the failed machines of an assignment to its block, and the suspect versions. After a halt these are
// what the machines report. If they report nothing, or an operator has stopped the set, all are suspect that no spared
// set has taken over. But failures before any change say nothing about the versions.
func (t *tx) findSuspects(b *block, a *assignment, spared ...*assignment) {
	t.eachFailure(a, func(_ *rolloutRow, ordinal uint32, row *executionRow) { b.name(ordinal, row) })
	if a.set == nil {
		return
	}
	var versions []api.PackageVersion
	if b.Cause == api.BlockHalted {
		versions = slices.Collect(maps.Keys(t.reportedSuspects(a)))
	}
	innocent := b.Cause == api.BlockHalted && t.onlyHarmlessFailures(a)
	if len(versions) == 0 && !innocent {
		versions = slices.Clone(a.set.row.Versions)
	}
	for _, later := range spared {
		versions = slices.DeleteFunc(versions, later.set.has)
	}
	b.add(versions)
}

// onlyHarmlessFailures reports whether the failures of an assignment say nothing about its versions.
func (t *tx) onlyHarmlessFailures(a *assignment) bool {
	harmless, others := 0, 0
	t.eachFailure(a, func(r *rolloutRow, ordinal uint32, row *executionRow) {
		if t.isHarmless(a, r, ordinal, row) {
			harmless++
		} else {
			others++
		}
	})
	return others == 0 && (harmless > 0 || a.set.upgrades())
}

// isFirstHarm reports whether a failure is the first to say something about a set that has halted for harmless ones.
func (t *tx) isFirstHarm(a *assignment, c *command, row *executionRow) bool {
	if t.isHarmless(a, &c.rollout, c.ordinal, row) {
		return false
	}
	if a.set.upgrades() {
		return true
	}
	if !t.uses(levelUnchanged) {
		return false
	}
	first := true
	t.eachFailure(a, func(r *rolloutRow, ordinal uint32, other *executionRow) {
		first = first && (ordinal == c.ordinal || t.isHarmless(a, r, ordinal, other))
	})
	return first
}

// isHarmless reports whether a command has failed before any change, and blames no package. A release upgrade often
// does so on machines that are not ready.
func (t *tx) isHarmless(a *assignment, r *rolloutRow, ordinal uint32, row *executionRow) bool {
	if !a.set.upgrades() && !t.uses(levelUnchanged) {
		return false
	}
	return row.neverBegan() || t.reportsNoChange(r, ordinal, row)
}

// reportsNoChange reports whether an agent has said of each try of a failed command that it has changed nothing, and that no
// package is at fault.
func (t *tx) reportsNoChange(r *rolloutRow, ordinal uint32, row *executionRow) bool {
	if !t.uses(levelUnchanged) || !row.State.Failed() {
		return false
	}
	for try := 1; try <= row.try(); try++ {
		if result := t.resultOf(r, ordinal, try); !result.Unchanged || len(result.Failed) > 0 {
			return false
		}
	}
	return true
}

// reportedSuspects returns the suspects of all failed machines of an assignment.
func (t *tx) reportedSuspects(a *assignment) map[api.PackageVersion]bool {
	reported := map[api.PackageVersion]bool{}
	t.eachFailure(a, func(r *rolloutRow, ordinal uint32, row *executionRow) {
		for _, v := range t.suspectsOf(r, ordinal, row) {
			reported[v] = true
		}
	})
	return reported
}

// remainingSuspects returns the versions in the block of a halt, without those that a later abort has added.
func (t *tx) remainingSuspects(halt *block, a *assignment) []api.PackageVersion {
	reported := t.reportedSuspects(a)
	return slices.DeleteFunc(slices.Clone(halt.Versions), func(v api.PackageVersion) bool { return len(reported) > 0 && !reported[v] })
}

// sentSince returns the sets that were rolled out after a halt, such as its remainder, unless they are stopped or
// blocked. A halt for lack of proof does not count: the broken canary causes that.
func (x *index) sentSince(halt *stopRow) (sets []*assignment) {
	for _, a := range x.assignments {
		stop := a.row.Stop
		goesOn := stop == nil || (stop.Halt != nil && stop.Halt.Cause == haltUntried)
		if a.set == nil || !goesOn || a.row.Index < halt.Index {
			continue
		}
		if !slices.ContainsFunc(x.blocks, func(b *block) bool { return b.stops(a.delivery()) }) {
			sets = append(sets, a)
		}
	}
	return sets
}

// addFailure adds a machine that fails after the halt of its set to the block.
func (t *tx) addFailure(c *command, row *executionRow) {
	if !c.rollout.addsUp() || !row.bad() {
		return
	}
	x := t.machine.index
	a := x.judgeOf(&c.rollout)
	if a == nil || !a.row.Stop.forFailures() {
		return
	}
	blocksNothing := !slices.ContainsFunc(x.blocks, func(b *block) bool { return b.Decided == a.row.Index })
	if blocksNothing && t.isFirstHarm(a, c, row) {
		t.blockStopped(a, nil)
	}
	b := x.blockOf(a, a.row.Scope)
	if b == nil {
		return
	}
	before := len(b.Failed) + len(b.Versions)
	b.name(c.ordinal, row)
	b.add(t.suspectsOf(&c.rollout, c.ordinal, row))
	if len(b.Failed)+len(b.Versions) > before {
		t.putBlock(b)
	}
}

// name adds a failed machine.
func (b *block) name(ordinal uint32, row *executionRow) {
	if len(b.Failed) == maxBlockAgents || slices.Contains(b.Failed, ordinal) || row.timedOutUnchanged() {
		return
	}
	if len(b.Failed) == 0 {
		b.Failure = truncate(cmp.Or(row.Evidence.Problem, cmp.Or(row.Failure, &api.Failure{}).Message), maxProblem)
	}
	b.Failed = append(b.Failed, ordinal)
}

// neverBegan reports whether a command has failed before any of its tries has changed the machine.
func (x *executionRow) neverBegan() bool {
	return x.timedOutUnchanged() || (x.Failure != nil && leavesUnchanged(x.Failure) && !x.triedBefore())
}

// timedOutUnchanged reports whether the time of a command was over before its machine began.
func (x *executionRow) timedOutUnchanged() bool {
	return x.State == api.StateTimedOut && x.Late == nil && !x.Evidence.Began && x.Evidence.Concern == ""
}

// eachFailure calls f with the failed commands that count for an assignment: those of its first rollout, unless late
// machines have halted it, and those of the machines in its late tally. f must not write.
func (t *tx) eachFailure(a *assignment, f func(r *rolloutRow, ordinal uint32, row *executionRow)) {
	stop := a.row.Stop
	byLate := stop != nil && stop.Halt != nil && stop.Halt.Cause == haltLate
	var first rolloutRow
	if !byLate && t.get(idKey(keyRollout, a.row.Rollout), &first) {
		t.eachExecution(first.ID, func(ordinal uint32, row *executionRow) {
			if row.bad() {
				f(&first, ordinal, row)
			}
		})
	}
	for _, ordinal := range a.lateFailed.ToArray() {
		for _, id := range t.rolloutsOf(ordinal) {
			var r rolloutRow
			var row executionRow
			counts := t.get(idKey(keyRollout, id), &r) && t.machine.index.judgeOf(&r) == a
			if counts && t.get(executionKey(id, ordinal), &row) && row.bad() {
				f(&r, ordinal, &row)
			}
		}
	}
}

// rolloutsOf returns the IDs of the rollouts in an agent's history, and of those in which it is lost.
func (t *tx) rolloutsOf(ordinal uint32) (ids []string) {
	prefix := historyCountKey(ordinal)
	head := pastKey(ordinal, 0, "")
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

// suspectsOf returns the versions that may have caused the failure of a command: those that failed to install,
// otherwise those that any of its tries has changed, and without a report all.
func (t *tx) suspectsOf(r *rolloutRow, ordinal uint32, row *executionRow) []api.PackageVersion {
	s := t.machine.index.setOf(r)
	if s == nil || row.timedOutUnchanged() || t.reportsNoChange(r, ordinal, row) {
		return nil
	}
	last := t.resultOf(r, ordinal, row.try())
	failed := s.selectVersions(func(_ int, v api.PackageVersion) bool {
		return slices.ContainsFunc(last.Failed, func(p api.KeptPackage) bool { return p.Name == v.Name && p.Version == v.Version })
	})
	switch {
	case len(failed) > 0 && !last.Cut:
		return failed
	case last.Versions == nil && row.neverBegan():
		return nil
	case last.Versions == nil:
		return s.row.Versions
	}
	for try := 1; try <= row.try(); try++ {
		if versions := t.resultOf(r, ordinal, try).Versions; versions != nil {
			failed = append(failed, s.selectVersions(func(i int, _ api.PackageVersion) bool { return versions.Changed.Has(i) })...)
		}
	}
	return failed
}

// resultOf returns the result that an agent has reported for a try, or an empty one.
func (t *tx) resultOf(r *rolloutRow, ordinal uint32, try int) *api.PatchResult {
	var log api.ExecutionLog
	t.get(logKey(r.ID, ordinal, try), &log)
	return cmp.Or(log.Patches, &api.PatchResult{})
}

// selectVersions returns the versions for which want returns true, each for all of the set's architectures.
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
