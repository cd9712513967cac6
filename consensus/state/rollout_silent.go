package state

import (
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// maxSilent limits the agents in each list of a SetSilent, because each of them costs a row.
const maxSilent = 2048

// SetSilent tells a rollout about agents that may have begun to change, or are in their soak. Such an
// agent keeps its place while it is offline. The lists have ordinals; others are ignored.
type SetSilent struct {
	Rollout string   `cbor:"1,keyasint"`
	Silent  []uint32 `cbor:"2,keyasint,omitempty"` // have gone offline
	Lost    []uint32 `cbor:"3,keyasint,omitempty"` // have been silent for too long
	Back    []uint32 `cbor:"4,keyasint,omitempty"` // poll again
}

func (SetSilent) entryType() EntryType { return TypeSetSilent }

func (e SetSilent) apply(t *tx) []*api.Error { return single(e.set(t)) }

func (e SetSilent) set(t *tx) *api.Error {
	a := t.machine.index.byID[e.Rollout]
	if a == nil || !t.uses(LevelEvidence) {
		return api.Errorf(api.CodeConflict, "rollout %.128q is finished", e.Rollout)
	}
	watched := a.mustPoll()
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
		if v := &row.Evidence; !v.silent() {
			v.Concern, v.Since = api.ConcernSilent, t.now
		}
	})
	change(e.Lost, func(row *executionRow) {
		if v := &row.Evidence; v.Concern == api.ConcernSilent {
			v.Concern, v.LostAt = api.ConcernLost, t.index
		}
	})
	change(e.Back, t.seen)
	return nil
}

// Silences returns the entries that tell rollouts which of their changing or soaking agents are silent,
// lost or back, given bitmaps of all agents that are online. It returns none for a rollout that would
// not change. An agent that waits for a window is never lost: it is known to be waiting.
func (m *Machine) Silences(now time.Time, online ...[]byte) ([]SetSilent, error) {
	here, err := union(online)
	if err != nil || m.Level() < LevelEvidence {
		return nil, err
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	var out []SetSilent
	overdue := now.Add(-m.index.clusterSettings().Duration(api.SettingLostAfter))
	for _, a := range m.index.active {
		watched, silent, lost := a.mustPoll(), roaring.New(), roaring.New()
		for ordinal, since := range a.silent {
			silent.Add(ordinal)
			include(lost, ordinal, !since.After(overdue))
		}
		gone := roaring.AndNot(watched, here)
		e := SetSilent{
			Rollout: a.row.ID,
			Silent:  capped(roaring.AndNot(gone, silent)),
			Lost:    capped(roaring.AndNot(roaring.And(gone, lost), roaring.Or(a.lost, a.paused))),
			Back:    capped(roaring.And(silent, here)),
		}
		if len(e.Silent)+len(e.Lost)+len(e.Back) > 0 {
			out = append(out, e)
		}
	}
	return out, nil
}

// capped returns up to maxSilent members of a set. The others follow with the leader's next look.
func capped(set *roaring.Bitmap) []uint32 {
	all := set.ToArray()
	return all[:min(len(all), maxSilent)]
}
