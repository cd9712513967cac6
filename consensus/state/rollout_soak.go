package state

import (
	"slices"
	"time"

	"redflag/api"
)

// maxProblem is the largest length of the reason for a failed soak, in bytes.
const maxProblem = 1024

// EndSoak ends the observation period (soak) of a succeeded command. If Problem is set, the agent counts as failed in
// its wave. Otherwise the agent counts as succeeded, provided that it has been online for as long as the plan requires.
// A short turn ends in the same way, but sooner. If the agent has already failed its soak, Problem replaces the stored reason.
// A Problem that arrives after the soak has ended is recorded too, but halts nothing.
type EndSoak struct {
	AgentID   string `cbor:"1,keyasint"`
	CommandID string `cbor:"2,keyasint"`
	Problem   string `cbor:"3,keyasint,omitempty"`
}

func (EndSoak) entryType() EntryType { return TypeEndSoak }

func (e EndSoak) apply(t *tx) []*api.Error { return singleResult(e.end(t)) }

func (e EndSoak) end(t *tx) *api.Error {
	c, err := t.loadCommand(e.AgentID, e.CommandID)
	if err != nil {
		return err
	}
	if c.hasOtherProblem(e.Problem) {
		t.replaceProblem(c, truncate(e.Problem, maxProblem))
		return nil
	}
	if !c.isInSoak() && c.isLateProblem(e.Problem) && t.hasNewRules() {
		t.recordLateProblem(c, truncate(e.Problem, maxProblem))
		return nil
	}
	if !c.isInSoak() {
		return api.Errorf(api.CodeConflict, "command %s is not in a soak", e.CommandID)
	}
	row := *c.row
	t.noteAgentSeen(&row)
	switch v := &row.Evidence; {
	case e.Problem != "":
		v.Concern = api.ConcernUnwell
		v.Since = t.now
		v.Problem = truncate(e.Problem, maxProblem)
		t.keepFailedVersionAway(c)
	case !t.now.Before(v.SoakUntil):
		v.SoakUntil, v.TurnUntil = time.Time{}, time.Time{}
	case !t.now.Before(v.TurnUntil):
		v.TurnUntil = time.Time{}
	}
	t.putEvidence(c, row)
	return nil
}

func (c *command) isInSoak() bool {
	return c.active != nil && !c.isEarlierTry() && c.active.soaking.Contains(c.ordinal)
}

// isLateProblem reports whether a problem is the first after a succeeded command whose soak the nodes no longer follow. The
// machine may have been offline, or have failed just after its last good report.
func (c *command) isLateProblem(problem string) bool {
	if problem == "" || c.row == nil || c.isEarlierTry() || (c.isInSoak() && c.rollout.closedAt().IsZero()) {
		return false
	}
	v := &c.row.Evidence
	return isSuccess(c.row.State) && c.rollout.Plan.Soak > 0 && !v.Wiped && v.Concern != api.ConcernUnwell
}

// recordLateProblem lists a machine among the concerns of its rollout, which may be over. The waves stay as they were judged.
func (t *tx) recordLateProblem(c *command, problem string) {
	row := *c.row
	row.Evidence.Concern = api.ConcernUnwell
	row.Evidence.Since = t.now
	row.Evidence.Problem = problem
	p := t.progressOf(c.rollout.ID)
	p.MovedAt = t.now
	p.Evidence.addCommand(c.row, -1)
	p.Evidence.addCommand(&row, 1)
	t.moveConcern(c, c.row.Evidence.Concern, row.Evidence.Concern)
	t.put(executionKey(c.rollout.ID, c.ordinal), row)
	if c.active != nil {
		c.active.updateWatchedSets(c.ordinal, &row)
	}
	t.keepFailedVersionAway(c)
}

// keepFailedVersionAway keeps catch-ups from installing a version again on a machine that may undo it after a failed
// soak. A patch set that a machine has lost never returns by itself anyway.
func (t *tx) keepFailedVersionAway(c *command) {
	a := t.machine.index.installAssignmentOf(&c.rollout)
	if a != nil && !a.isPatchSet() && t.hasNewRules() && a.failed.CheckedAdd(c.ordinal) {
		t.putAssignment(a)
	}
}

// hasOtherProblem reports whether the machine has already become unhealthy in the observation period after the command,
// and the stored reason differs from the reason in newer.
func (c *command) hasOtherProblem(newer string) bool {
	unhealthy := c.row != nil && !c.isEarlierTry() && c.row.Evidence.Concern == api.ConcernUnwell
	return unhealthy && newer != "" && truncate(newer, maxProblem) != c.row.Evidence.Problem
}

// replaceProblem replaces the reason why a machine became unhealthy in the observation period after its command. It
// updates the command's row, and the blocks of package versions that quote the old reason.
func (t *tx) replaceProblem(c *command, problem string) {
	row := *c.row
	judge := t.machine.index.haltableAssignment(&c.rollout)
	for _, b := range t.machine.index.blocks {
		isOwn := judge != nil && b.Decided == judge.row.Index
		if isOwn && b.Failure == row.Evidence.Problem && slices.Index(b.Failed, c.ordinal) == 0 {
			b.Failure = problem
			t.putBlock(b)
		}
	}
	row.Evidence.Problem = problem
	t.put(executionKey(c.rollout.ID, c.ordinal), row)
}

// ReplacesProblem reports whether applying e would replace what is stored about a soak that has ended: the reason why the
// machine has failed it, or that no problem is known.
func (m *Machine) ReplacesProblem(e EndSoak) bool {
	rolloutID, agentID, try, ok := api.SplitTryID(e.CommandID)
	if !ok || agentID != e.AgentID {
		return false
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.closed {
		return false
	}
	c, err := m.index.loadCommand(m.db, rolloutID, agentID, try)
	m.fail(err)
	return c != nil && (c.hasOtherProblem(e.Problem) || (m.Level() > Floor && c.isLateProblem(e.Problem)))
}
