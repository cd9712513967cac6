package state

import (
	"slices"

	"redflag/api"
)

// CommandsNotHeld returns the IDs of the commands that are recorded as running on an agent, but that the agent no
// longer has. held lists the commands that the agent says it has. If no command is missing, the store is not accessed.
func (m *Machine) CommandsNotHeld(agentID string, held []string) (ids []string) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	ordinal, ok := m.index.ordinals[agentID]
	if !ok {
		return nil
	}
	for _, r := range m.index.active {
		if !r.open.Contains(ordinal) || holdsCommandOf(held, r.row.ID) {
			continue
		}
		var row executionRow
		if m.readLocked(executionKey(r.row.ID, ordinal), &row) && row.State == api.StateRunning {
			ids = append(ids, api.TryID(r.row.ID, agentID, row.try()))
		}
	}
	return ids
}

func holdsCommandOf(held []string, rolloutID string) bool {
	return slices.ContainsFunc(held, func(id string) bool {
		rollout, _, _ := api.SplitCommandID(id)
		return rollout == rolloutID
	})
}

// HasLostJournal reports whether any command of a rollout has failed because its agent lost its journal, the local
// record of its commands. It reads one row per agent.
func (m *Machine) HasLostJournal(rolloutID string) (bool, error) {
	it, _, _, err := m.executions(rolloutID)
	if err != nil {
		return false, err
	}
	defer func() { m.fail(it.Close()) }()
	for ok := it.First(); ok; ok = it.Next() {
		var row executionRow
		if err := unmarshal(it.Value(), &row); err != nil {
			return false, err
		}
		if row.State.Failed() && row.Failure != nil && row.Failure.Class == api.ErrorJournal {
			return true, nil
		}
	}
	return false, nil
}
