package state

import (
	"slices"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/cockroachdb/pebble/v2"

	"redflag/api"
)

// MakeWay keeps a wave from waiting for ever for an agent whose neighbour is broken. If the neighbour waits for a
// later wave, it joins the open one for as long as it is broken, because the rollout may be its repair. If the rollout
// cannot repair it, a drawn agent yields its place to another one, and follows with the next wave.
//
// A node proposes it, because only the node knows an agent's site.
type MakeWay struct {
	Rollout   string `cbor:"1,keyasint"`
	AgentID   string `cbor:"2,keyasint"`
	Neighbour string `cbor:"3,keyasint"`
}

func (MakeWay) entryType() EntryType { return TypeMakeWay }

// way is what a MakeWay does.
type way int

const (
	noWay way = iota
	pullNeighbour
	giveUpPlace
)

func (e MakeWay) apply(t *tx) []*api.Error {
	x := t.machine.index
	chosen, err := e.choose(x, t.batch)
	t.fail(err)
	if chosen == noWay || !t.uses(levelCorrections) {
		return single(api.Errorf(api.CodeConflict, "rollout %.128q cannot make way for agent %.128q", e.Rollout, e.AgentID))
	}
	a := x.byID[e.Rollout]
	p := t.progressOf(e.Rollout)
	if chosen == pullNeighbour {
		t.releaseEarly(a, p, x.ordinals[e.Neighbour])
	} else {
		t.displace(a, p, x.ordinals[e.AgentID])
	}
	return single(nil)
}

// Helps reports whether a MakeWay would change anything.
func (m *Machine) Helps(e MakeWay) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.closed || m.Level() < levelCorrections {
		return false
	}
	chosen, err := e.choose(m.index, m.db)
	m.fail(err)
	return chosen != noWay
}

func (e MakeWay) choose(x *index, r pebble.Reader) (way, error) {
	a := x.byID[e.Rollout]
	both := x.ordinalsOf([]string{e.AgentID, e.Neighbour})
	if a == nil || a.current == nil || len(both) != 2 {
		return noWay, nil
	}
	agent, neighbour := both[0], both[1]
	released := func(ordinal uint32) bool { return a.unfinished(ordinal) && !a.waiting.Contains(ordinal) }
	switch {
	case a.state != api.RolloutRunning, !a.row.takesTurns(), !released(agent):
		return noWay, nil
	case !x.repairs(a, neighbour) && !x.isLost(neighbour):
		return noWay, nil
	case a.waiting.Contains(neighbour) && x.repairs(a, neighbour):
		return pullNeighbour, nil
	case released(neighbour) && !a.offline.Contains(neighbour): // its repair is under way
		return noWay, nil
	case !a.mayLeaveWave(agent):
		return noWay, nil
	}
	var row executionRow
	_, err := getRow(r, executionKey(a.row.ID, neighbour), &row)
	if err != nil || row.bad() { // this rollout has failed there, so a person decides
		return noWay, err
	}
	return giveUpPlace, nil
}

// mayLeaveWave reports whether an agent was drawn for the open wave, has changed nothing, and can be replaced.
func (a *activeRollout) mayLeaveWave(ordinal uint32) bool {
	drawn := !a.named() && a.current.Contains(ordinal) && !slices.Contains(a.standIns, ordinal)
	untouched := !a.begun.Contains(ordinal) && !a.offline.Contains(ordinal)
	return drawn && untouched && !roaring.AndNot(a.waiting, a.offline).IsEmpty()
}

// displace takes an agent out of the open wave until a later one opens, and draws another if that leaves a vacancy.
func (t *tx) displace(a *activeRollout, p *progressRow, ordinal uint32) {
	a.current.Remove(ordinal)
	a.displaced.Add(ordinal)
	p.Yielded = a.displaced.ToArray()
	p.Size--
	t.putBitmap(idKey(keyWave, a.row.ID), a.current)
	t.replaceOffline(a, p)
}

// displaceRepaired takes the agents out of the open wave that have joined it for a repair which they no longer need.
// Otherwise a working machine would try the version before the canaries.
func (t *tx) displaceRepaired(a *activeRollout) {
	if a.current == nil {
		return
	}
	for _, ordinal := range a.early {
		yetToBegin := a.current.Contains(ordinal) && a.unfinished(ordinal) && !a.begun.Contains(ordinal)
		if !yetToBegin || t.machine.index.repairs(a, ordinal) || slices.Contains(a.standIns, ordinal) {
			continue
		}
		p := t.progressOf(a.row.ID)
		if a.offline.Contains(ordinal) {
			t.countAgain(a, p, ordinal)
		}
		t.displace(a, p, ordinal)
	}
}

// rejoinDisplaced lets the agents that have yielded follow with the wave that opens. A named wave admits only its own
// agents, and waits for their results.
func (a *activeRollout) rejoinDisplaced(p *progressRow) {
	named := a.current != nil && a.named()
	for _, ordinal := range p.Yielded {
		if named && slices.Contains(p.Early, ordinal) {
			continue
		}
		a.displaced.Remove(ordinal)
		if named && a.unfinished(ordinal) {
			a.current.Add(ordinal)
			p.Size++
		}
	}
	p.Yielded = a.displaced.ToArray()
}
