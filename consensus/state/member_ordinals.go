package state

import (
	"iter"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// EncodeAgents encodes a set of agents. Each agent is represented by its ordinal, the number that it got at
// enrolment.
func EncodeAgents(set *roaring.Bitmap) ([]byte, error) { return encodeBitmap(set) }

// DecodeAgents is the inverse of EncodeAgents and AgentSet. Empty input yields an empty set.
func DecodeAgents(b []byte) (*roaring.Bitmap, error) {
	if len(b) == 0 {
		return roaring.New(), nil
	}
	return decodeBitmap(b)
}

// EnrolledAgents returns the set of all agents that are not revoked.
func (m *Machine) EnrolledAgents() *roaring.Bitmap {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.index.all.Clone()
}

// EnrolledByRegion returns, for each region, the set of agents that are not revoked.
func (m *Machine) EnrolledByRegion() map[string]*roaring.Bitmap {
	m.mu.RLock()
	defer m.mu.RUnlock()
	out := make(map[string]*roaring.Bitmap, len(m.index.byRegion))
	for region, set := range m.index.byRegion {
		out[region] = roaring.And(set, m.index.all)
	}
	return out
}

// AgentsOf yields each agent of a set together with its ordinal, the number that stands for the agent in bitmaps. The
// agents come from memory, and the caller must not change them.
func (m *Machine) AgentsOf(set *roaring.Bitmap) iter.Seq2[uint32, *api.Agent] {
	return func(yield func(uint32, *api.Agent) bool) {
		set.Iterate(func(ordinal uint32) bool {
			row := m.rowOf(ordinal)
			return row != nil && yield(ordinal, &row.Agent)
		})
	}
}

func (m *Machine) rowOf(ordinal uint32) *agentRow {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if int64(ordinal) >= int64(len(m.index.rows)) {
		return nil
	}
	return m.index.rows[ordinal]
}

// IsRolledBack reports whether an agent still has a version that an operator has rolled back for it. returning
// reports whether a running rollback is about to replace that version. The function does not read the disk.
func (m *Machine) IsRolledBack(agentID string, installed api.Installed) (withdrawn, returning bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if !slices.ContainsFunc(m.index.assignments, func(a *assignment) bool { return len(a.row.Without) > 0 || !a.undone.IsEmpty() }) {
		return false, false // fast path, because callers ask for every agent
	}
	ordinal, ok := m.index.ordinals[agentID]
	if !ok {
		return false, false
	}
	agent := &m.index.rows[ordinal].Agent
	// Assignments (records of which version machines should have) are sorted newest first, and the first match
	// decides.
	i := slices.IndexFunc(m.index.assignments, func(a *assignment) bool {
		return a.row.Artifact == installed.Name && a.row.Version == installed.Version && a.mayHaveReached(ordinal, agent)
	})
	if i < 0 || !m.index.assignments[i].hasRollbackFor(ordinal, agent) {
		return false, false
	}
	return true, slices.ContainsFunc(m.index.active, func(r *activeRollout) bool {
		return r.row.Kind == api.KindRollback && r.row.Artifact == installed.Name && r.state == api.RolloutRunning &&
			(r.waiting.Contains(ordinal) || r.pending.Contains(ordinal) || r.retries.Contains(ordinal) || r.open.Contains(ordinal))
	})
}

// Ordinals converts agent IDs to a set of ordinals, the numbers that stand for agents in bitmaps. Unknown IDs are
// ignored.
func (m *Machine) Ordinals(agentIDs []string) *roaring.Bitmap {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return roaring.BitmapOf(m.index.ordinalsOf(agentIDs)...)
}
