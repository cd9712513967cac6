package state

import (
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// maxSilent limits the length of each list in a SetSilent entry, because each agent needs a row to be written.
const maxSilent = 2048

// SetSilent tells a rollout which agents have stopped or resumed polling while changing their machine or soaking.
// Such an agent keeps its place in the wave. The lists contain ordinals; agents in other states are ignored.
type SetSilent struct {
	Rollout string   `cbor:"1,keyasint"`
	Silent  []uint32 `cbor:"2,keyasint,omitempty"` // have gone offline
	Lost    []uint32 `cbor:"3,keyasint,omitempty"` // have been silent for too long
	Back    []uint32 `cbor:"4,keyasint,omitempty"` // poll again
}

func (SetSilent) entryType() EntryType { return TypeSetSilent }

func (e SetSilent) apply(t *tx) []*api.Error { return singleResult(e.markSilent(t)) }

func (e SetSilent) markSilent(t *tx) *api.Error {
	a := t.machine.index.byID[e.Rollout]
	if a == nil {
		return api.Errorf(api.CodeConflict, "rollout %.128q is finished", e.Rollout)
	}
	watched := a.agentsThatMustPoll()
	change := func(ordinals []uint32, f func(*executionRow)) {
		for _, ordinal := range ordinals {
			if _, silent := a.silent[ordinal]; !silent && !watched.Contains(ordinal) {
				continue
			}
			if c := t.commandAt(a, ordinal); c.row != nil {
				row := *c.row
				f(&row)
				t.putEvidence(c, row)
			}
		}
	}
	change(e.Silent, func(row *executionRow) {
		if v := &row.Evidence; !v.isSilent() {
			v.Concern = api.ConcernSilent
			v.Since = t.now
		}
	})
	change(e.Lost, func(row *executionRow) {
		if v := &row.Evidence; v.Concern == api.ConcernSilent {
			v.Concern = api.ConcernLost
			v.LostAt = t.index
		}
	})
	change(e.Back, t.noteAgentSeen)
	return nil
}

// SilenceEntries returns the log entries that tell rollouts which agents have stopped polling (silent), have not polled
// for too long (lost), or poll again (back). It checks only agents that are changing their machine, or are being
// observed after a change. online holds encoded bitmaps that together contain all online agents. An agent that waits
// for a maintenance window never counts as lost.
func (m *Machine) SilenceEntries(now time.Time, online ...[]byte) ([]SetSilent, error) {
	here, err := decodeUnion(online)
	if err != nil {
		return nil, err
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	var out []SetSilent
	overdue := now.Add(-m.index.clusterSettings().Duration(api.SettingLostAfter))
	for _, a := range m.index.active {
		watched := a.agentsThatMustPoll()
		silent := roaring.New()
		lost := roaring.New()
		for ordinal, since := range a.silent {
			silent.Add(ordinal)
			setMembership(lost, ordinal, !since.After(overdue))
		}
		gone := roaring.AndNot(watched, here)
		e := SetSilent{
			Rollout: a.row.ID,
			Silent:  firstSilentAgents(roaring.AndNot(gone, silent)),
			Lost:    firstSilentAgents(roaring.AndNot(roaring.And(gone, lost), roaring.Or(a.lost, a.paused))),
			Back:    firstSilentAgents(roaring.And(silent, here)),
		}
		if len(e.Silent)+len(e.Lost)+len(e.Back) > 0 {
			out = append(out, e)
		}
	}
	return out, nil
}

// firstSilentAgents returns the first maxSilent agents of a set, or all if there are fewer. The remaining agents are
// handled when the cluster's leader next checks for silent agents.
func firstSilentAgents(set *roaring.Bitmap) []uint32 {
	all := set.ToArray()
	return all[:min(len(all), maxSilent)]
}
