package state

import (
	"time"

	"redflag/api"
)

// A wave opens the next one only if one of its machines actually runs the new version. A command can succeed without
// showing that: the machine has none of a patch set's packages, is still unhealthy from an earlier set, or gets
// another version during its soak. Such a machine is called untried, and no longer counts for its wave.

// noteProof records whether a successful patch command shows that its patch set works, and which package versions the
// machine now runs. Some agents do not report whether the machine runs the set. Their success counts as proof only if
// they installed a package.
func (t *tx) noteProof(c *command, row *executionRow, log *api.ExecutionLog) {
	if c.rollout.endedBeforeStops() || c.rollout.Artifact != api.PatchesArtifact || !isSuccess(row.State) {
		return
	}
	result := &api.PatchResult{}
	if log != nil && log.Patches != nil {
		result = log.Patches.Trim()
	}
	v := &row.Evidence
	v.Unhealthy = t.machine.index.staysUnhealthy(c, result)
	if !c.rollout.installsPatchSet() {
		return
	}
	tried := result.Installed != 0
	if result.Tried != nil {
		tried = *result.Tried
	}
	set := t.machine.index.patchSetOf(&c.rollout)
	hadRelease := result.Skipped && set.isReleaseUpgrade() // so the machine has not tested the upgrade
	v.Untried = !tried || hadRelease || v.Unhealthy
	v.Unchanged = v.Untried && result.Installed == 0
	if result.Unchanged {
		// The machine has not changed, so the other machines of its site need not wait while it is observed.
		row.Groups = nil
	}
	switch {
	case !v.Untried:
		v.Runs = runningVersions(set, result)
	case t.hasNewRules() && result.Versions != nil && !hadRelease && !v.Unhealthy: // if it has versions, only the reboot is missing
		v.Unbooted = runningVersions(set, result)
	}
}

// staysUnhealthy reports whether a machine is still unhealthy after a command has succeeded. If the result says nothing
// about its health, the machine counts as unhealthy until a retry or a rollback succeeds, or an operator resumes the
// rollout.
func (x *index) staysUnhealthy(c *command, result *api.PatchResult) bool {
	if result.Versions != nil || result.Unhealthy != "" {
		return result.Unhealthy != ""
	}
	repairs := !c.rollout.installsPatchSet() || c.rollout.RetryOf != "" || c.row.earlierTryMayHaveChanged()
	return !repairs && x.isUnhealthy(c)
}

func (x *index) isUnhealthy(c *command) bool {
	return x.down.rows[c.rollout.Artifact][c.ordinal].Unhealthy
}

// runningVersions returns the package versions of patch set s that a machine runs. If the result does not list
// the versions, the machine is assumed to run all versions of the set. s may be nil.
func runningVersions(s *patchSet, result *api.PatchResult) (runs api.PackageBits) {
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

// countProof adds the package versions that a machine runs to p.Proved, the versions that are known to work. It does so
// only after the machine has stayed healthy for its observation period (soak). The same goes for p.Unbooted.
func (t *tx) countProof(c *command, p *progressRow, before, row *executionRow) {
	v := &row.Evidence
	if len(v.Unbooted) > 0 && row.countsAsSuccess() {
		p.Unbooted, v.Unbooted = unionOfBits(p.Unbooted, v.Unbooted), nil
	}
	if len(v.Runs) == 0 || !row.countsAsSuccess() {
		return
	}
	if isSuccess(before.State) && t.machine.index.isUnhealthy(c) {
		// Another patch set has made the machine unhealthy during the observation period, so this success proves
		// nothing.
		v.Untried = true
	}
	if !v.Untried {
		p.Proved = unionOfBits(p.Proved, v.Runs)
	}
	v.Runs = nil
}

// excludeFromWave stops counting an agent whose success has not tested the version, so that another agent can take
// its place. It does nothing in the last wave.
func (a *activeRollout) excludeFromWave(p *progressRow) {
	if a.wave < len(a.waves) {
		p.Size--
		p.Succeeded++
		p.Revoked++
	}
}

// isWaveUnproven reports whether all agents have left the current wave without testing the version. It returns false if
// an operator has resumed the rollout in this wave. It also returns false if some agent has succeeded and no agent is
// waiting for a later wave.
func (a *activeRollout) isWaveUnproven(p *progressRow) bool {
	left := p.Size == 0 && a.current != nil && !a.current.IsEmpty()
	needsProof := !a.waiting.IsEmpty() || !a.displaced.IsEmpty() || a.succeeded.IsEmpty()
	return left && needsProof && p.Accepted != p.Wave
}

// refillUnprovenWave adds other agents to a wave in which no agent has tested the version. It reports whether it found
// any agents that are online. If the wave has fixed members, or no agent is left, the rollout halts instead.
func (t *tx) refillUnprovenWave(a *activeRollout, p *progressRow) bool {
	if a.hasFixedWave() || a.waiting.IsEmpty() {
		t.haltRollout(a, haltRow{Cause: haltUntried, Wave: p.Wave})
		return false
	}
	p.Revoked += max(0, 1-a.countVacancies(p))
	t.replaceOffline(a, p)
	return p.Size > 0
}

// endOtherVersionSoaks stops observing a machine for other versions of an artifact, when command c changes the machine's
// version again. Such an observation period (soak) could no longer show that the other version works. Installing a
// patch set ends no soak, because the packages of earlier sets stay in place.
func (t *tx) endOtherVersionSoaks(c *command, row *executionRow) {
	later := &c.rollout
	v := &row.Evidence
	changes := isSuccess(row.State) || (!row.State.Terminal() && row.State != api.StatePending && (v.Began || !v.Announces))
	if !changes || (!later.replacesOlderVersions() && later.Kind != api.KindRollback) {
		return
	}
	for _, a := range t.machine.index.active {
		if a != c.active && a.row.Artifact == later.Artifact && a.soaking.Contains(c.ordinal) && !a.row.hasSameKindAndVersion(later) {
			t.endSoakUntried(a, c.ordinal)
			if later.replacesOlderVersions() {
				t.pauseIfReplaced(a, later.Version)
			}
		}
	}
}

func (t *tx) endSoakUntried(a *activeRollout, ordinal uint32) {
	if c := t.commandAt(a, ordinal); c.row != nil {
		row := *c.row
		t.noteAgentSeen(&row)
		row.Evidence.SoakUntil = time.Time{}
		row.Evidence.Untried = true
		t.putEvidence(c, row)
	}
}
