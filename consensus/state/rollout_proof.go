package state

import (
	"time"

	"redflag/api"
)

// A wave opens the next only if one of its machines runs the change. A command can succeed and prove nothing: the
// machine lacks the packages of a patch set, or gets another version during its soak. Such a machine is untried,
// and leaves its wave.

// noteProof records in the row of a succeeded patch set whether the machine runs the set. Of an agent that does not
// say so, only a package that it has installed is proof.
func noteProof(r *rolloutRow, row *executionRow, log *api.ExecutionLog) {
	if !r.Stops || !r.addsUp() || !succeeded(row.State) {
		return
	}
	result := api.PatchResult{}
	if log != nil && log.Patches != nil {
		result = *log.Patches
	}
	if row.Evidence.Untried = result.Installed == 0; result.Tried != nil {
		row.Evidence.Untried = !*result.Tried
	}
	row.Evidence.Unchanged = row.Evidence.Untried && result.Installed == 0
}

// discount takes an untried agent out of the open wave, unless that is the last. Another one can take its place.
func (a *activeRollout) discount(p *progressRow) {
	if a.wave < len(a.waves) {
		p.Size, p.Succeeded, p.Revoked = p.Size-1, p.Succeeded+1, p.Revoked+1
	}
}

// unproven reports whether all agents have left the open wave. It needs no proof if every agent has had the
// command without a change.
func (a *activeRollout) unproven(p *progressRow) bool {
	left := p.Size == 0 && a.current != nil && !a.current.IsEmpty()
	needsProof := !a.waiting.IsEmpty() || !a.yielded.IsEmpty() || a.succeeded.IsEmpty()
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
			if t.endSoakUntried(a, c.ordinal); later.hasVersions() {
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
