package state

import (
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"redflag/api"
)

// command is one agent's command in a rollout, as loaded from the store.
type command struct {
	rollout rolloutRow
	active  *activeRollout // nil if the rollout is finished
	ordinal uint32
	region  string
	agentID string
	try     int           // the try that the entry refers to
	row     *executionRow // of the latest try; nil before the first lease
}

// isEarlierTry reports whether c refers to a try that failed and was retried, and not to the command's latest try.
func (c *command) isEarlierTry() bool { return c.try < c.row.try() }

// toAPICommand returns the command as callers see it, without its execution log.
func (c *command) toAPICommand() api.Command {
	if c.isEarlierTry() {
		return c.rollout.earlierTry(c.agentID, c.region, c.row, c.try-1)
	}
	return c.rollout.latestTry(c.agentID, c.region, c.row)
}

func (c *command) state() api.State {
	if c.isEarlierTry() {
		return api.StateFailed
	}
	return c.rollout.stateOf(c.row)
}

// hasReport reports whether a report has already been applied to the try.
func (c *command) hasReport(reportID string) bool {
	switch {
	case c.row == nil:
		return false
	case c.isEarlierTry():
		return c.row.Earlier[c.try-1].Report == reportID
	default:
		return slices.Contains(c.row.Reports, reportID)
	}
}

// loadCommand loads a command and checks that it belongs to the agent.
func (t *tx) loadCommand(agentID, commandID string) (*command, *api.Error) {
	rolloutID, addressee, try, ok := api.SplitTryID(commandID)
	if !ok {
		return nil, api.Errorf(api.CodeInvalid, "command id %.300q is malformed", commandID)
	}
	if addressee != agentID {
		return nil, api.Errorf(api.CodeDenied, "command %s is not addressed to agent %.128q", commandID, agentID)
	}
	if t.err == nil {
		c, err := t.machine.index.loadCommand(t.batch, rolloutID, agentID, try)
		t.fail(err)
		if c != nil {
			return c, nil
		}
	}
	return nil, api.Errorf(api.CodeNotFound, "command %s is not known", commandID)
}

// loadCommand loads a command from the store r. It returns nil if there is no such command. The time that this takes
// does not depend on the number of agents in the rollout.
func (x *index) loadCommand(r pebble.Reader, rolloutID, agentID string, try int) (*command, error) {
	ordinal, ok := x.ordinals[agentID]
	if !ok {
		return nil, nil
	}
	c := &command{
		active: x.byID[rolloutID], ordinal: ordinal, region: x.agents[ordinal].region,
		agentID: agentID, try: try,
	}
	if c.active != nil {
		c.rollout = c.active.row
	} else if found, err := getRow(r, idKey(keyRollout, rolloutID), &c.rollout); !found || err != nil {
		return nil, err
	}
	if c.isUnsent() && try == 1 { // the search for a row that is missing goes through every level of the store
		return c, nil
	}
	var row executionRow
	found, err := getRow(r, executionKey(rolloutID, ordinal), &row)
	if found {
		c.row = &row
	} else if err == nil {
		found, err = c.existsWithoutRow(r)
	}
	if !found || err != nil || try > c.row.try() || (c.isEarlierTry() && try > len(c.row.Earlier)) {
		return nil, err
	}
	return c, nil
}

// commandAt loads the latest try of an agent's command in an active rollout. The result's row is nil if the command has
// not been sent to the agent yet.
func (t *tx) commandAt(a *activeRollout, ordinal uint32) *command {
	agent := t.machine.index.agents[ordinal]
	c := &command{rollout: a.row, active: a, ordinal: ordinal, region: agent.region, agentID: agent.id}
	if row := (&executionRow{}); t.get(executionKey(a.row.ID, ordinal), row) {
		c.row = row
	}
	c.try = c.row.try()
	return c
}

// existsWithoutRow reports whether the agent is a member of the rollout although its command has no execution row.
func (c *command) existsWithoutRow(r pebble.Reader) (bool, error) {
	if c.isUnsent() {
		return true, nil
	}
	if c.rollout.closedAt().IsZero() {
		return false, nil // if every command was carried out, every member has a row
	}
	members, err := getMembers(r, c.rollout.ID)
	return err == nil && members.Contains(c.ordinal), err
}

// putExecution writes the new row of a command and updates everything that is
// derived from it.
func (t *tx) putExecution(c *command, row executionRow) {
	p := t.progressOf(c.rollout.ID)
	if t.err != nil {
		return
	}
	t.noteAbsent(c, p, &row)
	if c.active.offline.Contains(c.ordinal) {
		t.updateOffline(c, p, &row)
	} else if c.hasStaleDeadline(&row) {
		row = t.nextTryRow(c, &row, tryRow{GivenBack: true})
	}
	if row.State.Terminal() {
		t.finalizeEvidence(c, &row)
	}
	t.countEvidence(c, p, &row)
	p.moveCount(c.region, c.rollout.stateOf(c.row), row.State)
	p.Regions[c.region].Transfer.Sub(countedTransfer(c.row))
	p.Regions[c.region].Transfer.Add(countedTransfer(&row))
	t.moveDeadline(c, &row)
	if row.State.Terminal() {
		row.End = t.index
		t.addToHistory(c, &row)
		t.updateAssignmentAfter(c, &row)
		t.outcomes = append(t.outcomes, t.outcomeOf(c, &row))
	}
	t.put(executionKey(c.rollout.ID, c.ordinal), row)
	c.active.updateMember(c.ordinal, &row)
	t.addFailureToBlock(c, &row)
	t.endOtherVersionSoaks(c, &row)
}

// moveDeadline updates a command's entry in the stored index of deadlines. That index contains only the commands that
// have been sent to their agent (leased) or are running.
func (t *tx) moveDeadline(c *command, row *executionRow) {
	at := func(x *executionRow) []byte {
		if x == nil || x.Deadline.IsZero() || x.State.Terminal() || x.State == api.StatePending {
			return nil
		}
		return position{order: unixNanos(x.Deadline), rollout: c.rollout.ID, ordinal: c.ordinal}.key(keyDeadline)
	}
	before := at(c.row)
	now := at(row)
	if before != nil && string(before) != string(now) {
		t.delete(before)
	}
	if now != nil && string(before) != string(now) {
		t.putBytes(now, nil)
	}
}

// countedTransfer returns the bytes that a command contributes to the totals. row may be nil.
func countedTransfer(row *executionRow) (x api.Transfer) {
	if row == nil || row.Transfer == nil {
		return x
	}
	x = *row.Transfer
	// checkTransfer does not check these two counts.
	x.FromFallback = min(max(x.FromFallback, 0), maxTransfer)
	x.Saved = min(max(x.Saved, 0), maxTransfer)
	return x
}

// isUnsent reports whether the command belongs to an active rollout and has no row yet. It only reads memory.
func (c *command) isUnsent() bool {
	return c.active != nil && (c.active.pending.Contains(c.ordinal) || c.active.waiting.Contains(c.ordinal))
}
