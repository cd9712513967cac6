package state

import (
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"redflag/api"
)

// command is an agent's part of a rollout, loaded for a change.
type command struct {
	rollout rolloutRow
	active  *activeRollout // nil if the rollout is finished
	ordinal uint32
	region  string
	agentID string
	try     int           // the try that the entry refers to
	row     *executionRow // of the latest try; nil before the first lease
}

// superseded reports whether the entry refers to a try that failed and was retried.
func (c *command) superseded() bool { return c.try < c.row.try() }

// public returns the command as callers see it, without its execution log.
func (c *command) public() api.Command {
	if c.superseded() {
		return c.rollout.earlier(c.agentID, c.region, c.row, c.try-1)
	}
	return c.rollout.command(c.agentID, c.region, c.row)
}

func (c *command) state() api.State {
	if c.superseded() {
		return api.StateFailed
	}
	return c.rollout.stateOf(c.row)
}

// reported reports whether a report has already been applied to the try.
func (c *command) reported(reportID string) bool {
	switch {
	case c.row == nil:
		return false
	case c.superseded():
		return c.row.Earlier[c.try-1].Report == reportID
	default:
		return slices.Contains(c.row.Reports, reportID)
	}
}

// command loads a command and checks that it belongs to the agent.
func (t *tx) command(agentID, commandID string) (*command, *api.Error) {
	rolloutID, addressee, try, ok := api.SplitTryID(commandID)
	if !ok {
		return nil, api.Errorf(api.CodeInvalid, "command id %.300q is malformed", commandID)
	}
	if addressee != agentID {
		return nil, api.Errorf(api.CodeDenied, "command %s is not addressed to agent %.128q", commandID, agentID)
	}
	if t.err == nil {
		c, err := t.machine.index.command(t.batch, rolloutID, agentID, try)
		if t.fail(err); c != nil {
			return c, nil
		}
	}
	return nil, api.Errorf(api.CodeNotFound, "command %s is not known", commandID)
}

// command loads a command from the rows of r. It returns nil if there is no such command. The
// other members of the rollout do not matter, so the time does not depend on their number.
func (x *index) command(r pebble.Reader, rolloutID, agentID string, try int) (*command, error) {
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
	var row executionRow
	found, err := getRow(r, executionKey(rolloutID, ordinal), &row)
	if found {
		c.row = &row
	} else if err == nil {
		found, err = c.isMember(r)
	}
	if !found || err != nil || try > c.row.try() || (c.superseded() && try > len(c.row.Earlier)) {
		return nil, err
	}
	return c, nil
}

// commandAt loads the latest try of a member's command in an active rollout. Its row is nil before the
// first lease.
func (t *tx) commandAt(a *activeRollout, ordinal uint32) *command {
	agent := t.machine.index.agents[ordinal]
	c := &command{rollout: a.row, active: a, ordinal: ordinal, region: agent.region, agentID: agent.id}
	if row := (&executionRow{}); t.get(executionKey(a.row.ID, ordinal), row) {
		c.row = row
	}
	c.try = c.row.try()
	return c
}

// isMember reports whether a command exists that has no execution row.
func (c *command) isMember(r pebble.Reader) (bool, error) {
	if c.active != nil && (c.active.pending.Contains(c.ordinal) || c.active.waiting.Contains(c.ordinal)) {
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
	} else if c.outlivedByRenewal(&row) {
		row = t.nextTry(c, &row, tryRow{GivenBack: true})
	}
	if row.State.Terminal() {
		t.conclude(c, &row)
	}
	t.countEvidence(c, p, &row)
	p.move(c.region, c.rollout.stateOf(c.row), row.State)
	p.Regions[c.region].Transfer.Sub(t.counted(c.row))
	p.Regions[c.region].Transfer.Add(t.counted(&row))
	t.moveDeadline(c, &row)
	if row.State.Terminal() {
		row.End = t.index
		t.addToHistory(c, &row)
		t.settle(c, &row)
		t.outcomes = append(t.outcomes, t.outcomeOf(c, &row))
	}
	t.put(executionKey(c.rollout.ID, c.ordinal), row)
	c.active.update(c.ordinal, &row)
	t.addFailure(c, &row)
	t.endSoaksBefore(c, &row)
}

// moveDeadline updates the index of deadlines. It contains the commands that are
// leased or running.
func (t *tx) moveDeadline(c *command, row *executionRow) {
	at := func(x *executionRow) []byte {
		if x == nil || x.Deadline.IsZero() || x.State.Terminal() || x.State == api.StatePending {
			return nil
		}
		return position{order: nanos(x.Deadline), rollout: c.rollout.ID, ordinal: c.ordinal}.key(keyDeadline)
	}
	before, now := at(c.row), at(row)
	if before != nil && string(before) != string(now) {
		t.delete(before)
	}
	if now != nil && string(before) != string(now) {
		t.putBytes(now, nil)
	}
}

// counted returns the bytes that a command contributes to the totals. row may be nil.
func (t *tx) counted(row *executionRow) (x api.Transfer) {
	if row == nil || row.Transfer == nil {
		return x
	}
	x = *row.Transfer
	x.FromFallback, x.Saved = 0, 0
	if t.uses(levelTotals) {
		x.Add(newlyCounted(row.Transfer))
	}
	return x
}

// newlyCounted returns the counts that the totals include starting at levelTotals. It clamps them, because
// checkTransfer accepts any value for them.
func newlyCounted(x *api.Transfer) api.Transfer {
	return api.Transfer{FromFallback: min(max(x.FromFallback, 0), maxTransfer), Saved: min(max(x.Saved, 0), maxTransfer)}
}
