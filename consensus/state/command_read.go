package state

import (
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/internal/wire/waits"
)

// CommandFilter selects commands. Empty fields match all.
type CommandFilter = api.CommandList

// Command returns a command and its execution log.
func (m *Machine) Command(id string) (api.Command, bool) {
	rolloutID, agentID, try, ok := api.SplitTryID(id)
	if !ok {
		return api.Command{}, false
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.closed {
		return api.Command{}, false
	}
	found, err := m.index.loadCommand(m.db, rolloutID, agentID, try)
	m.fail(err)
	if found == nil {
		return api.Command{}, false
	}
	c := found.toAPICommand()
	if c.Kind == api.KindRollback && !c.State.Terminal() {
		c.ReturnTo = m.index.rollbackTarget(&found.rollout, found.ordinal)
	}
	var log api.ExecutionLog
	if c.State.Terminal() && m.readLocked(logKey(rolloutID, found.ordinal, try), &log) {
		c.Log = &log
	}
	return c, true
}

// CorrelationIDOf returns the correlation ID of the request that created a rollout, or "".
func (m *Machine) CorrelationIDOf(rolloutID string) string {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if r := m.index.byID[rolloutID]; r != nil {
		return r.row.CorrelationID
	}
	var row rolloutRow
	m.readLocked(idKey(keyRollout, rolloutID), &row)
	return row.CorrelationID
}

// Gate decides whether a command may be leased now, given the size of its download in bytes. It returns the reason to
// wait, or the zero Wait. It is also called for commands that wait for another reason, so that it can note when their
// windows open. It may call methods of Machine.
type Gate func(c *api.Command, plan *api.Plan, payload int64) api.Wait

// DueCommands returns the commands to send to an agent at the time now, oldest rollout first. These are new commands,
// retries that are due, and commands that were sent but have not arrived. held lists the IDs of the commands that the
// agent has. The result waiting says why the agent's other commands must wait. For an agent without commands,
// DueCommands does not access the store.
func (m *Machine) DueCommands(agentID string, held []string, now time.Time, gate Gate, limit int) (due []api.Command, waiting []api.Waiting) {
	limit = clampPageSize(limit)
	commands := m.undeliveredCommands(agentID, held, now)
	for i := range commands {
		if len(due) == limit {
			break
		}
		c := &commands[i]
		wait := c.wait
		if gate != nil {
			closed := gate(&c.command, &c.plan, c.payload)
			if wait.Code == "" {
				wait = closed
			}
		}
		if wait.Code == "" {
			due = append(due, c.command)
		} else if len(waiting) < limit {
			waiting = append(waiting, waits.Of(c.command.ID, wait))
		}
	}
	return due, waiting
}

// unfinishedCommand is a copy of the data that a Gate needs, so that the gate can run without holding Machine.mu.
type unfinishedCommand struct {
	command api.Command
	plan    api.Plan
	wait    api.Wait // the state's own reason to hold the command back, if it has one
	payload int64    // in bytes; 0 if the command waits
}

// undeliveredCommands returns the commands that an agent has not received yet, oldest rollout first. held lists the IDs
// of the commands that the agent already has.
func (m *Machine) undeliveredCommands(agentID string, held []string, now time.Time) []unfinishedCommand {
	m.mu.RLock()
	defer m.mu.RUnlock()
	ordinal, ok := m.index.ordinals[agentID]
	if !ok {
		return nil
	}
	region := m.index.agents[ordinal].region
	var commands []unfinishedCommand
	for _, r := range m.index.active {
		command, wait, ok := m.undeliveredCommandLocked(r, ordinal, agentID, region, held, now)
		if !ok {
			continue
		}
		c := unfinishedCommand{command: command, plan: *r.row.planWithOverrideEnd(), wait: wait}
		if m.index.goesBackAtOnce(&r.row, ordinal) {
			c.plan = waits.Lifted(c.plan)
		}
		if wait.Code == "" {
			c.payload = m.downloadSizeLocked(r, &c.command)
		}
		commands = append(commands, c)
	}
	return commands
}

// RolloutSize returns the number of agents in an unfinished rollout. It returns 0 if the rollout is finished or
// unknown. It only reads memory.
func (m *Machine) RolloutSize(id string) int {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, r := range m.index.active {
		if r.row.ID == id {
			return r.row.Agents
		}
	}
	return 0
}

// AwaitsFirstWave reports whether an unfinished rollout has several waves, and the first has not passed yet. It only
// reads memory.
func (m *Machine) AwaitsFirstWave(id string) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	r := m.index.byID[id]
	return r != nil && r.wave == 1 && len(r.waves) > 1
}

// ExpiryOf returns when an unfinished rollout expires or renews itself, or the zero time for any other. It only reads
// memory.
func (m *Machine) ExpiryOf(id string) time.Time {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if r := m.index.byID[id]; r != nil {
		return r.row.ExpiresAt
	}
	return time.Time{}
}

// payloadSize caches the last result of downloadSizeLocked. When a wave opens, many polls ask for the same size.
type payloadSize struct {
	of      *activeRollout
	version string
	bytes   int64
}

// downloadSizeLocked returns the size of the download for a command, in bytes. The caller holds m.mu.
func (m *Machine) downloadSizeLocked(r *activeRollout, c *api.Command) int64 {
	if last := m.payload.Load(); last != nil && last.of == r && last.version == c.Version {
		return last.bytes
	}
	var a api.Artifact
	if c.Kind.NeedsVersion() && m.readLocked(artifactKey(c.Artifact, c.Version), &a) {
		m.payload.Store(&payloadSize{r, c.Version, a.Length})
	}
	return a.Length
}

// undeliveredCommandLocked returns an agent's command in one rollout, and the reason why it must wait, if any. ok is
// false if there is nothing to send, for example because the agent has the command already.
func (m *Machine) undeliveredCommandLocked(r *activeRollout, ordinal uint32, agentID, region string, held []string, now time.Time) (c api.Command, wait api.Wait, ok bool) {
	if !r.hasUnfinishedCommand(ordinal) || r.running.Contains(ordinal) {
		return c, wait, false
	}
	var row executionRow
	switch {
	case r.pending.Contains(ordinal), r.waiting.Contains(ordinal):
		c = r.row.latestTry(agentID, region, nil)
	case r.retries.Contains(ordinal), r.open.Contains(ordinal) && !r.cancelRequested(ordinal):
		if !m.readLocked(executionKey(r.row.ID, ordinal), &row) {
			return c, wait, false
		}
		c = r.row.latestTry(agentID, region, &row)
		if slices.Contains(held, c.ID) {
			return c, wait, false
		}
	default:
		return c, wait, false
	}
	return c, m.index.verdict(m.candidateLocked(r, ordinal).withSendTimes(now, &row)), true
}

func (m *Machine) hasLostPlaceLocked(r *activeRollout, ordinal uint32) bool {
	if !r.offline.Contains(ordinal) {
		return false
	}
	var p progressRow
	return m.readLocked(idKey(keyProgress, r.row.ID), &p) && m.hasLostPlace(r, ordinal, &p)
}

// CommandsToCancel returns the IDs of the commands that an agent should be asked to cancel.
func (m *Machine) CommandsToCancel(agentID string, limit int) []string {
	limit = clampPageSize(limit)
	m.mu.RLock()
	defer m.mu.RUnlock()
	ordinal, ok := m.index.ordinals[agentID]
	if !ok {
		return nil
	}
	var ids []string
	for _, r := range m.index.active {
		if len(ids) == limit {
			break
		}
		if !r.cancelRequested(ordinal) {
			continue
		}
		var row executionRow
		if m.readLocked(executionKey(r.row.ID, ordinal), &row) {
			ids = append(ids, api.TryID(r.row.ID, agentID, row.try()))
		}
	}
	return ids
}

// Commands returns up to limit commands after a command ID, newest rollout first. after is "" for the first page.
// Commands whose details were deleted from the history are left out.
func (m *Machine) Commands(f CommandFilter, after string, limit int) []api.Command {
	return m.CommandsAmong(nil, f, after, limit)
}

// CommandsAmong is like Commands, but returns only the commands of the given agents. nil means all agents.
func (m *Machine) CommandsAmong(agents *roaring.Bitmap, f CommandFilter, after string, limit int) []api.Command {
	limit = clampPageSize(limit)
	afterRollout, _, resumed := api.SplitCommandID(after)
	var out []api.Command
	for _, id := range m.rolloutIDs(f.Rollout) {
		if len(out) == limit {
			break
		}
		if resumed && id != afterRollout {
			continue
		}
		out = m.appendRolloutCommands(out, id, agents, f, after, limit)
		resumed = false
		after = ""
	}
	return out
}

func (m *Machine) rolloutIDs(only string) []string {
	if only != "" {
		return []string{only}
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.rolloutIDsLocked()
}

// appendRolloutCommands appends the commands of one rollout to out, until out has limit elements. The commands are in
// the order in which their agents enrolled.
func (m *Machine) appendRolloutCommands(out []api.Command, id string, agents *roaring.Bitmap, f CommandFilter, after string, limit int) []api.Command {
	_, afterAgent, afterTry, _ := api.SplitTryID(after)
	v, ok := m.openView(id, f.Agent, afterAgent)
	if !ok {
		return out
	}
	defer func() { m.fail(v.rows.Close()) }()
	if !v.mayMatch(&f) {
		return out
	}
	if agents != nil {
		v.members.And(agents)
	}
	for set := v.members.Iterator(); set.HasNext() && len(out) < limit; {
		ordinal := set.Next()
		row, err := v.readExecution(ordinal)
		if err != nil {
			m.fail(err)
			return out
		}
		if row != nil && row.Trimmed {
			continue
		}
		for n, c := range v.allTries(ordinal, row) {
			seen := c.AgentID == afterAgent && n < afterTry
			if !seen && len(out) < limit && f.Matches(&c) {
				out = append(out, c)
			}
		}
	}
	return out
}

// mayMatch returns false if the filter excludes all commands of the rollout.
func (v *rolloutView) mayMatch(f *CommandFilter) bool {
	r := &v.rollout
	return (f.Artifact == "" || f.Artifact == r.Artifact) &&
		(f.Correlation == "" || f.Correlation == r.CorrelationID) &&
		(!f.SkipReads || !r.Kind.OnlyReads()) &&
		(f.Until.IsZero() || r.CreatedAt.Before(f.Until))
}

// allTries returns all tries of an agent's command, the first try first.
func (v *rolloutView) allTries(ordinal uint32, row *executionRow) []api.Command {
	a := v.agents[ordinal]
	var all []api.Command
	if row != nil {
		for n := range row.Earlier {
			all = append(all, v.rollout.earlierTry(a.id, a.region, row, n))
		}
	}
	return append(all, v.rollout.latestTry(a.id, a.region, row))
}

// rolloutView is a rollout at one moment. It can be read while entries are applied.
// The caller must close rows.
type rolloutView struct {
	rollout rolloutRow
	members *roaring.Bitmap // the members that have not been read yet
	agents  []member        // by ordinal; entries are only appended
	rows    *rows
}

func (m *Machine) openView(id, onlyAgent, afterAgent string) (*rolloutView, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	v := &rolloutView{agents: m.index.agents}
	if !m.readLocked(idKey(keyRollout, id), &v.rollout) {
		return nil, false
	}
	var err error
	if v.members, err = getMembers(m.db, id); err != nil {
		m.fail(err)
		return nil, false
	}
	if afterAgent != "" {
		last, known := m.index.ordinals[afterAgent]
		if !known {
			return nil, false
		}
		v.members.RemoveRange(0, uint64(last))
	}
	if onlyAgent != "" {
		ordinal, known := m.index.ordinals[onlyAgent]
		if !known || !v.members.Contains(ordinal) {
			return nil, false
		}
		v.members = roaring.BitmapOf(ordinal)
	}
	prefix := executionPrefix(id)
	v.rows, err = m.rowsLocked(prefix, prefixEnd(prefix))
	return v, err == nil
}

// readExecution returns the stored row of an agent's command, or nil if there is no row. Successive calls must have
// ascending ordinals (agent numbers), because the iterator only moves forward.
func (v *rolloutView) readExecution(ordinal uint32) (*executionRow, error) {
	key := executionKey(v.rollout.ID, ordinal)
	if !v.rows.Valid() || string(v.rows.Key()) < string(key) {
		if !v.rows.SeekGE(key) {
			return nil, v.rows.Error()
		}
	}
	if string(v.rows.Key()) != string(key) {
		return nil, nil
	}
	row := &executionRow{}
	return row, unmarshal(v.rows.Value(), row)
}
