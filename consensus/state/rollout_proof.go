package state

import (
	"time"

	"redflag/api"
)

// A wave opens the next only if one of its machines runs the change. A command can succeed and prove nothing: the
// machine lacks the packages of a patch set, is still unhealthy from an earlier one, or gets another version during
// its soak. Such a machine is untried, and leaves its wave.

// noteProof records what a succeeded patch set proves. Of an agent that does not say whether it runs the set, only a
// package that it has installed is proof.
func (t *tx) noteProof(c *command, row *executionRow, log *api.ExecutionLog) {
	if !c.rollout.Stops || c.rollout.Artifact != api.PatchesArtifact || !succeeded(row.State) {
		return
	}
	result := &api.PatchResult{}
	if log != nil && log.Patches != nil {
		result = log.Patches.Trim()
	}
	v := &row.Evidence
	v.Unhealthy = t.uses(LevelBlocks) && t.machine.index.staysUnhealthy(c, result)
	if !c.rollout.addsUp() {
		return
	}
	tried := result.Installed != 0
	if result.Tried != nil {
		tried = *result.Tried
	}
	if result.Skipped && t.machine.index.setOf(&c.rollout).upgrades() { // it came to the new release in another way
		tried = false
	}
	v.Untried = !tried || v.Unhealthy
	v.Unchanged = v.Untried && result.Installed == 0
	if !t.uses(LevelBlocks) {
		return
	}
	if result.Unchanged { // its neighbours need not wait for its soak
		row.Groups = nil
	}
	if !v.Untried {
		v.Runs = versionsRun(t.machine.index.setOf(&c.rollout), result)
	}
}

// staysUnhealthy reports whether a machine is still unhealthy after a success. Agents up to 1.0.0 do not say, so
// theirs stay unhealthy until a retry, a rollback or a resume.
func (x *index) staysUnhealthy(c *command, result *api.PatchResult) bool {
	if result.Versions != nil || result.Unhealthy != "" {
		return result.Unhealthy != ""
	}
	repairs := !c.rollout.addsUp() || c.rollout.RetryOf != "" || c.row.triedBefore()
	return !repairs && x.isUnhealthy(c)
}

func (x *index) isUnhealthy(c *command) bool {
	return x.down.rows[c.rollout.Artifact][c.ordinal].Unhealthy
}

// versionsRun returns the versions of a set that a machine runs. An agent up to 1.0.0 speaks for all. s may be nil.
func versionsRun(s *patchSet, result *api.PatchResult) (runs api.PackageBits) {
	switch {
	case result.Versions != nil:
		return unionOfBits(result.Versions.Changed, result.Versions.Had)
	case s != nil:
		for i := range s.row.Versions {
			runs.Add(i)
		}
	}
	return runs
}

func unionOfBits(a, b api.PackageBits) api.PackageBits {
	all := make(api.PackageBits, max(len(a), len(b)))
	copy(all, a)
	for i, bits := range b {
		all[i] |= bits
	}
	return all
}

// countProof moves the versions that a machine runs to the proof of its rollout, once it has passed its soak.
func (t *tx) countProof(c *command, p *progressRow, before, row *executionRow) {
	v := &row.Evidence
	if len(v.Runs) == 0 || !row.good() {
		return
	}
	if succeeded(before.State) && t.machine.index.isUnhealthy(c) { // another set has broken it during the soak
		v.Untried = true
	}
	if !v.Untried {
		p.Proved = unionOfBits(p.Proved, v.Runs)
	}
	v.Runs = nil
}

// discount takes an untried agent out of the open wave, unless that is the last. Another one can take its place.
func (a *activeRollout) discount(p *progressRow) {
	if a.wave < len(a.waves) {
		p.Size--
		p.Succeeded++
		p.Revoked++
	}
}

// unproven reports whether all agents have left the open wave. It needs no proof if every agent has had the
// command without a change.
func (a *activeRollout) unproven(p *progressRow) bool {
	left := p.Size == 0 && a.current != nil && !a.current.IsEmpty()
	needsProof := !a.waiting.IsEmpty() || !a.displaced.IsEmpty() || a.succeeded.IsEmpty()
	return a.row.Stops && left && needsProof && p.Accepted != p.Wave
}

// drawAgain gives an unproven wave other agents, and reports whether it has found any that are online. A wave
// that the operator has named halts instead, and so does one that has nobody to draw.
func (t *tx) drawAgain(a *activeRollout, p *progressRow) bool {
	if a.named() || a.waiting.IsEmpty() {
		t.halt(a, p, haltRow{Cause: haltUntried, Wave: p.Wave})
		return false
	}
	p.Revoked += max(0, 1-a.vacancies(p))
	t.replaceOffline(a, p)
	return p.Size > 0
}

// endSoaksBefore ends the soaks that a command makes pointless, because it changes the version of their artifact.
// A patch set leaves the packages of an earlier one in place.
func (t *tx) endSoaksBefore(c *command, row *executionRow) {
	later, v := &c.rollout, &row.Evidence
	changes := succeeded(row.State) || (!row.State.Terminal() && row.State != api.StatePending && (v.Began || !v.Announces))
	if !later.Stops || !changes || (!later.hasVersions() && later.Kind != api.KindRollback) {
		return
	}
	for _, a := range t.machine.index.active {
		if a != c.active && a.row.Artifact == later.Artifact && a.soaking.Contains(c.ordinal) && !a.row.sameWork(later) {
			t.endSoakUntried(a, c.ordinal)
			if later.hasVersions() {
				t.pauseIfReplaced(a, later.Version)
			}
		}
	}
}

func (t *tx) endSoakUntried(a *activeRollout, ordinal uint32) {
	if c := t.commandAt(a, ordinal); c.row != nil {
		row := *c.row
		t.seen(&row)
		row.Evidence.SoakUntil, row.Evidence.Untried = time.Time{}, true
		t.putEvidence(c, row)
	}
}
