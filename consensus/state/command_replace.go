package state

import (
	"cmp"
	"slices"

	"redflag/api"
)

// ReplaceCommand cancels a command because a later rollout of the same artifact has reached the agent. A pending
// command is cancelled at once; otherwise the agent is asked to cancel it. The proposing node has compared the
// versions and their signed constraints.
type ReplaceCommand struct {
	AgentID   string `cbor:"1,keyasint"`
	CommandID string `cbor:"2,keyasint"`
	By        string `cbor:"3,keyasint"` // the later rollout
}

func (ReplaceCommand) entryType() EntryType { return TypeReplaceCommand }

func (e ReplaceCommand) apply(t *tx) []*api.Error { return singleResult(e.replace(t)) }

func (e ReplaceCommand) replace(t *tx) *api.Error {
	c, err := t.loadCommand(e.AgentID, e.CommandID)
	if err != nil {
		return err
	}
	by := t.machine.index.byID[e.By]
	if c.state().Terminal() || !isReplaceable(c.row) || by == nil || !t.machine.index.mayReplace(by, &c.rollout, c.ordinal) {
		return api.Errorf(api.CodeConflict, "rollout %.128q does not replace command %s", e.By, e.CommandID)
	}
	row := executionRow{}
	if c.row != nil {
		row = *c.row
	}
	row.ReplacedBy = by.row.Version
	if c.state() == api.StatePending {
		t.cancelReplacedCommand(c, row)
		return nil
	}
	row.CancelAt = t.now
	t.putExecution(c, row)
	return nil
}

// cancelReplacedCommand cancels a command that a newer version has replaced. It pauses the rollout if no machine is
// left to test the rollout's version.
func (t *tx) cancelReplacedCommand(c *command, row executionRow) {
	t.cancelUnneeded(c, row)
	t.pauseIfReplaced(c.active, row.ReplacedBy)
}

// pauseIfReplaced pauses a rollout if the newer version by has taken over the machines that would have tested the
// rollout's version. That is the case if a wave before the last one is now empty, or if the last wave ends without any
// success. Without the pause, an abort of the newer version would give new machines the untested version.
func (t *tx) pauseIfReplaced(a *activeRollout, by string) {
	p := t.progressOf(a.row.ID)
	if a.state != api.RolloutRunning || a.row.FollowUpOf != "" || !a.row.closedAt().IsZero() || p.Evidence.Soaking > 0 || !a.hasNoWorkingAgents() {
		// Refilling the wave is expensive, so it is put off until no agent of the wave is working.
		return
	}
	if t.refillWave(a, p) || (a.wave == len(a.waves) && p.countSucceeded() == 0 && t.machine.index.stoppableAssignment(&a.row) != nil) {
		t.stopRollout(a, stopRow{State: api.RolloutPaused, Halt: &haltRow{Cause: haltReplaced, By: by}})
	}
}

// isReplaceable reports whether an unfinished command can still be replaced by a newer version. x is nil if the
// command was never leased.
func isReplaceable(x *executionRow) bool {
	return x == nil || x.State == api.StatePending || (x.CancelAt.IsZero() && (!x.Evidence.Began || x.Evidence.Ready))
}

// replacesOlderVersions reports whether a rollout installs an artifact of which a machine has only one version at a
// time. That is false for patch sets, which are cumulative.
func (r *rolloutRow) replacesOlderVersions() bool {
	return (r.Kind == api.KindInstall || r.Kind == api.KindUpdateAgent) && r.Artifact != api.PatchesArtifact
}

// isReleasedTo reports whether a running rollout has sent its command to an agent, or may send the command now.
func (x *index) isReleasedTo(a *activeRollout, ordinal uint32) bool {
	released := a.hasUnfinishedCommand(ordinal) && !a.waiting.Contains(ordinal) && !a.displaced.Contains(ordinal)
	wanted := a.state == api.RolloutRunning && !a.cancelRequested(ordinal) && !x.isUndone(a, ordinal)
	return released && wanted
}

// mayReplace reports whether rollout a may replace an agent's command from an earlier rollout of the same artifact.
func (x *index) mayReplace(a *activeRollout, earlier *rolloutRow, ordinal uint32) bool {
	r := &a.row
	return r.replacesOlderVersions() && earlier.replacesOlderVersions() && r.Artifact == earlier.Artifact && x.decisionIndex(r) > x.decisionIndex(earlier) &&
		!r.Plan.KeepEarlier && x.isReleasedTo(a, ordinal)
}

// decisionIndex returns the log index at which an operator chose the version that a rollout installs. A retry, or a
// follow-up (a rollout for machines that missed the version), has the index of its original rollout.
func (x *index) decisionIndex(r *rolloutRow) uint64 {
	if a := x.assignmentOf(r); a != nil {
		return a.row.Index
	}
	return r.Index
}

// Rival is one of several unfinished commands that would install versions of the same artifact on one agent.
type Rival struct {
	Command api.Command
	// Reaches means that the agent has the command or may get it now. Replaceable means that the command has not begun
	// to change the machine.
	Reaches, Replaceable bool
	KeepEarlier          bool
}

// CompetingCommands returns an agent's unfinished commands that would install versions of the same artifact. It returns
// one list for each artifact with several such commands, the latest rollout first. If no commands compete, it only
// reads memory.
func (m *Machine) CompetingCommands(agentID string) (byArtifact [][]Rival) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	ordinal, ok := m.index.ordinals[agentID]
	if !ok || len(m.index.active) < 2 {
		return nil
	}
	rollouts := map[string][]*activeRollout{}
	for _, a := range slices.Backward(m.index.active) {
		if a.row.replacesOlderVersions() && a.hasUnfinishedCommand(ordinal) {
			rollouts[a.row.Artifact] = append(rollouts[a.row.Artifact], a)
		}
	}
	for _, all := range rollouts {
		if len(all) < 2 {
			continue
		}
		slices.SortStableFunc(all, func(a, b *activeRollout) int {
			return cmp.Compare(m.index.decisionIndex(&b.row), m.index.decisionIndex(&a.row))
		})
		var rivals []Rival
		for _, a := range all {
			row := &executionRow{}
			if !m.readLocked(executionKey(a.row.ID, ordinal), row) {
				row = nil
			}
			rivals = append(rivals, Rival{
				Command: a.row.latestTry(agentID, m.index.agents[ordinal].region, row),
				Reaches: m.index.isReleasedTo(a, ordinal) && !m.hasLostPlaceLocked(a, ordinal), Replaceable: isReplaceable(row), KeepEarlier: a.row.Plan.KeepEarlier,
			})
		}
		byArtifact = append(byArtifact, rivals)
	}
	return byArtifact
}
