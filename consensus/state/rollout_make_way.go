package state

import (
	"slices"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/cockroachdb/pebble/v2"

	"redflag/api"
)

// MakeWay keeps a wave from waiting forever for an agent that a broken machine of the same site holds back. If the
// broken machine is in a later wave, it joins the current one, because the rollout may repair it. If the rollout
// cannot repair it, the waiting agent gives its place to another one and moves to the next wave.
//
// A node proposes this entry, because only nodes know an agent's site.
type MakeWay struct {
	Rollout   string `cbor:"1,keyasint"`
	AgentID   string `cbor:"2,keyasint"`
	Neighbour string `cbor:"3,keyasint"`
}

func (MakeWay) entryType() EntryType { return TypeMakeWay }

// way is the action that a MakeWay entry takes.
type way int

const (
	noWay way = iota
	pullNeighbour
	giveUpPlace
)

func (e MakeWay) apply(t *tx) []*api.Error {
	x := t.machine.index
	chosen, err := e.chooseAction(x, t.batch)
	t.fail(err)
	if chosen == noWay {
		return singleResult(api.Errorf(api.CodeConflict, "rollout %.128q cannot make way for agent %.128q", e.Rollout, e.AgentID))
	}
	a := x.byID[e.Rollout]
	p := t.progressOf(e.Rollout)
	if chosen == pullNeighbour {
		t.releaseEarly(a, p, x.ordinals[e.Neighbour])
	} else {
		t.moveToLaterWave(a, p, x.ordinals[e.AgentID])
	}
	return singleResult(nil)
}

// WouldMakeWay reports whether applying a MakeWay entry would change anything.
func (m *Machine) WouldMakeWay(e MakeWay) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.closed {
		return false
	}
	chosen, err := e.chooseAction(m.index, m.db)
	m.fail(err)
	return chosen != noWay
}

func (e MakeWay) chooseAction(x *index, r pebble.Reader) (way, error) {
	a := x.byID[e.Rollout]
	both := x.ordinalsOf([]string{e.AgentID, e.Neighbour})
	if a == nil || a.current == nil || len(both) != 2 {
		return noWay, nil
	}
	agent := both[0]
	neighbour := both[1]
	released := func(ordinal uint32) bool { return a.hasUnfinishedCommand(ordinal) && !a.waiting.Contains(ordinal) }
	switch {
	case a.state != api.RolloutRunning, !a.row.hasConcurrencyLimit(), !released(agent):
		return noWay, nil
	case !x.needsRepair(a, neighbour) && !x.isLost(neighbour) && !x.keepsShortTurn(neighbour):
		return noWay, nil
	case a.waiting.Contains(neighbour) && x.needsRepair(a, neighbour):
		return pullNeighbour, nil
	case !a.passesBrokenMachines() && released(neighbour) && !a.offline.Contains(neighbour) && !x.isBrokenByOther(a, neighbour):
		// The broken machine (neighbour) is about to get this rollout's version, which may repair that machine.
		return noWay, nil
	case !a.mayLeaveWave(agent):
		return noWay, nil
	}
	var row executionRow
	_, err := getRow(r, executionKey(a.row.ID, neighbour), &row)
	if err != nil || (row.countsAsFailure() && !a.passesBrokenMachines()) { // this rollout itself has failed on the neighbour, so an operator must decide
		return noWay, err
	}
	return giveUpPlace, nil
}

// passesBrokenMachines reports whether the open wave does without the machines that wait for a broken one, whatever has
// broken it. Under the built-in limits, such a machine must hold up nothing but its own site, once the canaries are through.
func (a *activeRollout) passesBrokenMachines() bool {
	return a.row.Plan.Completed && !a.row.Plan.HasOwnTurns() && a.wave > 1
}

// isBrokenByOther reports whether a machine keeps a turn because of another artifact, so that the rollout cannot repair it.
func (x *index) isBrokenByOther(a *activeRollout, ordinal uint32) bool {
	return x.keepsShortTurn(ordinal) && !x.needsRepair(a, ordinal)
}

// mayLeaveWave reports whether an agent can be swapped out of the current wave. The agent must have been chosen for the
// wave at random, must be online, and must not have changed its machine. Another agent must be available to take its
// place.
func (a *activeRollout) mayLeaveWave(ordinal uint32) bool {
	drawn := !a.hasFixedWave() && a.current.Contains(ordinal) && !slices.Contains(a.standIns, ordinal)
	untouched := !a.begun.Contains(ordinal) && !a.offline.Contains(ordinal)
	return drawn && untouched && !roaring.AndNot(a.waiting, a.offline).IsEmpty()
}

// moveToLaterWave takes an agent out of the current wave until a later one opens, and fills its place with another
// agent.
func (t *tx) moveToLaterWave(a *activeRollout, p *progressRow, ordinal uint32) {
	a.current.Remove(ordinal)
	a.displaced.Add(ordinal)
	p.Yielded = a.displaced.ToArray()
	p.Size--
	t.putBitmap(idKey(keyWave, a.row.ID), a.current)
	t.replaceOffline(a, p)
}

// removeRepairedFromWave takes agents out of the current wave if they joined the wave early to be repaired, but are no
// longer broken. Otherwise a working machine would get the version before the wave's test machines (canaries) have
// tried it.
func (t *tx) removeRepairedFromWave(a *activeRollout) {
	if a.current == nil {
		return
	}
	for _, ordinal := range a.early {
		yetToBegin := a.current.Contains(ordinal) && a.hasUnfinishedCommand(ordinal) && !a.begun.Contains(ordinal)
		if !yetToBegin || t.machine.index.needsRepair(a, ordinal) || slices.Contains(a.standIns, ordinal) {
			continue
		}
		p := t.progressOf(a.row.ID)
		if a.offline.Contains(ordinal) {
			t.markOnlineAgain(a, p, ordinal)
		}
		t.moveToLaterWave(a, p, ordinal)
	}
}

// rejoinDisplaced lets the agents that gave up their place in an earlier wave (a.displaced) continue in the wave that
// is opening. If the new wave has fixed members, chosen by label or region, there are two differences. The wave also
// waits for the results of these agents. And an agent that had been moved ahead of its own wave (p.Early) does not
// continue yet.
func (a *activeRollout) rejoinDisplaced(p *progressRow) {
	named := a.current != nil && a.hasFixedWave()
	for _, ordinal := range p.Yielded {
		if named && slices.Contains(p.Early, ordinal) {
			continue
		}
		a.displaced.Remove(ordinal)
		if named && a.hasUnfinishedCommand(ordinal) {
			a.current.Add(ordinal)
			p.Size++
		}
	}
	p.Yielded = a.displaced.ToArray()
}
