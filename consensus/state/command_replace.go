package state

import (
	"cmp"
	"slices"

	"redflag/api"
)

// ReplaceCommand cancels a command because a later rollout of its artifact has reached the agent: at once
// if the command is pending, otherwise by asking the agent. The node has compared the versions and their
// signed constraints.
type ReplaceCommand struct {
	AgentID   string `cbor:"1,keyasint"`
	CommandID string `cbor:"2,keyasint"`
	By        string `cbor:"3,keyasint"` // the later rollout
}

func (ReplaceCommand) entryType() EntryType { return TypeReplaceCommand }

func (e ReplaceCommand) apply(t *tx) []*api.Error { return single(e.replace(t)) }

func (e ReplaceCommand) replace(t *tx) *api.Error {
	c, err := t.command(e.AgentID, e.CommandID)
	if err != nil {
		return err
	}
	by := t.machine.index.byID[e.By]
	if !t.uses(LevelEvidence) || c.state().Terminal() || !replaceable(c.row) || by == nil || !t.machine.index.replaces(by, &c.rollout, c.ordinal) {
		return api.Errorf(api.CodeConflict, "rollout %.128q does not replace command %s", e.By, e.CommandID)
	}
	row := executionRow{}
	if c.row != nil {
		row = *c.row
	}
	row.ReplacedBy = by.row.Version
	if c.state() == api.StatePending {
		t.endForNewer(c, row)
		return nil
	}
	row.CancelAt = t.now
	t.putExecution(c, row)
	return nil
}

// endForNewer ends a command that a newer version has replaced.
func (t *tx) endForNewer(c *command, row executionRow) {
	switch vacant := t.vacate(c, row); {
	case c.rollout.Stops:
		t.pauseIfReplaced(c.active, row.ReplacedBy)
	case vacant:
		t.pauseEmptyWave(c.active, row.ReplacedBy)
	}
}

// pauseIfReplaced pauses a rollout that a newer version has left without a machine to prove it: in a wave before the
// last, or without any success. Otherwise new machines would get its version if the newer one is aborted.
func (t *tx) pauseIfReplaced(a *activeRollout, by string) {
	p := t.progressOf(a.row.ID)
	if a.state != api.RolloutRunning || a.row.FollowUpOf != "" || !a.row.closedAt().IsZero() || p.Evidence.Soaking > 0 || !a.nobodyWorks() {
		return // drawing other agents is costly, and a newer version often replaces a whole wave
	}
	if t.refill(a, p) || (a.wave == len(a.waves) && p.good() == 0 && t.machine.index.switchOf(&a.row) != nil) {
		t.stop(a, stopRow{State: api.RolloutPaused, Halt: &haltRow{Cause: haltReplaced, By: by}})
	}
}

// replaceable reports whether an unfinished command can still be replaced. x is nil before the first lease.
func replaceable(x *executionRow) bool {
	return x == nil || x.State == api.StatePending || (x.CancelAt.IsZero() && (!x.Evidence.Began || x.Evidence.Ready))
}

// hasVersions reports whether a rollout installs an artifact whose versions replace each other. Patch sets add up.
func (r *rolloutRow) hasVersions() bool {
	return (r.Kind == api.KindInstall || r.Kind == api.KindUpdateAgent) && r.Artifact != api.PatchesArtifact
}

// reaches reports whether an agent has its command of a rollout, or may get it.
func (x *index) reaches(a *activeRollout, ordinal uint32) bool {
	released := a.unfinished(ordinal) && !a.waiting.Contains(ordinal) && !a.displaced.Contains(ordinal)
	wanted := a.state == api.RolloutRunning && !a.cancelRequested(ordinal) && !x.isUndone(a, ordinal)
	return released && wanted
}

// replaces reports whether a rollout may replace an agent's command of an earlier one.
func (x *index) replaces(a *activeRollout, earlier *rolloutRow, ordinal uint32) bool {
	r := &a.row
	return r.hasVersions() && earlier.hasVersions() && r.Artifact == earlier.Artifact && x.decidedAt(r) > x.decidedAt(earlier) &&
		!r.Plan.KeepEarlier && x.reaches(a, ordinal)
}

// decidedAt returns the log index at which an operator chose the version of a rollout. For follow-ups and
// retries that is earlier than their creation.
func (x *index) decidedAt(r *rolloutRow) uint64 {
	if a := x.assignmentOf(r); a != nil {
		return a.row.Index
	}
	return r.Index
}

// Rival is an agent's unfinished command to install a version.
type Rival struct {
	Command api.Command
	// Reaches means that the agent has the command or may get it, and Replaceable that the command has not
	// begun its change.
	Reaches, Replaceable bool
	KeepEarlier          bool
}

// Rivals returns an agent's unfinished commands for each artifact that has several, the latest rollout first.
// For any other agent it only reads memory.
func (m *Machine) Rivals(agentID string) (byArtifact [][]Rival) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	ordinal, ok := m.index.ordinals[agentID]
	if !ok || len(m.index.active) < 2 || m.Level() < LevelEvidence {
		return nil
	}
	rollouts := map[string][]*activeRollout{}
	for _, a := range slices.Backward(m.index.active) {
		if a.row.hasVersions() && a.unfinished(ordinal) {
			rollouts[a.row.Artifact] = append(rollouts[a.row.Artifact], a)
		}
	}
	for _, all := range rollouts {
		if len(all) < 2 {
			continue
		}
		slices.SortStableFunc(all, func(a, b *activeRollout) int {
			return cmp.Compare(m.index.decidedAt(&b.row), m.index.decidedAt(&a.row))
		})
		var rivals []Rival
		for _, a := range all {
			row := &executionRow{}
			if !m.readLocked(executionKey(a.row.ID, ordinal), row) {
				row = nil
			}
			rivals = append(rivals, Rival{
				Command: a.row.command(agentID, m.index.agents[ordinal].region, row),
				Reaches: m.index.reaches(a, ordinal) && !m.displacedLocked(a, ordinal), Replaceable: replaceable(row), KeepEarlier: a.row.Plan.KeepEarlier,
			})
		}
		byArtifact = append(byArtifact, rivals)
	}
	return byArtifact
}
