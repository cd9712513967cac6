package state

import (
	"cmp"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// SetOffline tells a rollout which of its agents are offline. The open wave does not wait for
// them: others take their place, and they follow when they are back. An agent counts again
// with its next lease or report. From LevelEvidence on, this is only for agents that have not
// begun to change; SetSilent is for the others.
type SetOffline struct {
	Rollout string `cbor:"1,keyasint"`
	Agents  []byte `cbor:"2,keyasint"` // bitmap; agents that are finished or not part of the rollout are ignored
}

func (SetOffline) entryType() EntryType { return TypeSetOffline }

func (e SetOffline) apply(t *tx) []*api.Error { return single(e.set(t)) }

func (e SetOffline) set(t *tx) *api.Error {
	a := t.machine.index.byID[e.Rollout]
	if a == nil || !a.notesOffline() {
		return api.Errorf(api.CodeConflict, "rollout %.128q is not running", e.Rollout)
	}
	offline, err := decodeBitmap(e.Agents)
	if err != nil {
		return api.Errorf(api.CodeInvalid, "the set of offline agents is malformed")
	}
	p := t.progressOf(e.Rollout)
	if t.err != nil {
		return nil //nolint:nilerr // Apply returns it
	}
	if t.uses(LevelEvidence) {
		offline.AndNot(roaring.Or(a.begun, a.displaced))
	}
	released := a.unfinishedSet()
	counted := a.working()
	gone := roaring.And(counted, offline)
	// Agents of earlier waves may be unfinished as well, and the wave does not count them.
	wave := p.wave()
	earlier := max(0, int(counted.GetCardinality())-(p.Size-wave.Succeeded-wave.Failed))
	n := max(0, int(gone.GetCardinality())-earlier)
	if a.current != nil {
		n = int(gone.AndCardinality(a.current))
	}
	p.Size, p.Offline = p.Size-n, p.Offline+n
	a.offline = roaring.Or(roaring.And(a.offline, released), roaring.And(offline, roaring.Or(released, a.waiting)))
	t.offline[a.row.ID] = a
	t.looked = a
	t.replaceOffline(a, p)
	return nil
}

// notesOffline reports whether a rollout has to know which agents are offline. The timeouts of the commands that
// agents have keep running while it is stopped, and a lost link is no failure then either.
func (a *activeRollout) notesOffline() bool {
	return a.state == api.RolloutRunning || (a.row.Stops && a.row.closedAt().IsZero() && !a.open.IsEmpty())
}

// replaceOffline releases other agents in place of those of the open wave that are offline, so
// that somebody tries the version before the next wave gets it.
func (t *tx) replaceOffline(a *activeRollout, p *progressRow) {
	if p.Wave >= len(a.waves) || a.named() {
		return
	}
	if a.current != nil && !a.standInsOfWave().IsEmpty() { // they go one at a time
		return
	}
	next := t.pick(a, roaring.AndNot(a.waiting, a.offline), a.vacancies(p))
	if next.IsEmpty() {
		return
	}
	p.Size += int(next.GetCardinality())
	p.Released += int(next.GetCardinality())
	t.release(a, next)
}

// vacancies returns the number of places in the open wave that offline, revoked or yielding agents have left, and that no
// others have taken.
func (a *activeRollout) vacancies(p *progressRow) int {
	n := a.waves[p.Wave-1] - p.Released + a.setAside() + p.Revoked
	for _, ordinal := range p.Yielded {
		if a.unfinished(ordinal) { // otherwise Revoked counts it
			n++
		}
	}
	return n
}

// isFull reports whether other agents have taken all places of the open wave's offline agents.
func (a *activeRollout) isFull(p *progressRow) bool {
	return p.Wave < len(a.waves) && !a.named() && p.Size > 0 && a.vacancies(p) <= 0
}

// displaced reports whether an agent must wait for the next wave, because another one took its place
// while it was offline. Otherwise more machines would try the version than the wave has.
func (m *Machine) displaced(a *activeRollout, ordinal uint32, p *progressRow) bool {
	switch {
	case !a.row.Kind.ChangesMachine(), !a.offline.Contains(ordinal), !a.inOpenWave(ordinal):
		return false
	case m.Level() >= levelCorrections && m.index.repairs(a, ordinal): // the other agent may be waiting for this one
		return false
	case a.current != nil && slices.Contains(a.standIns, ordinal): // they go one at a time
		return p.wave().Succeeded < p.Size
	}
	return a.isFull(p)
}

// displaced is Machine.displaced for a command. It does not count as progress of the rollout.
func (t *tx) displaced(c *command) bool {
	if !t.uses(LevelEvidence) || !c.active.offline.Contains(c.ordinal) {
		return false
	}
	p, changed := t.progress[c.rollout.ID]
	if !changed {
		p = &progressRow{}
	}
	return (changed || t.get(idKey(keyProgress, c.rollout.ID), p)) && t.machine.displaced(c.active, c.ordinal, p)
}

// updateOffline decides whether the wave counts an offline agent whose command changes to row. A lost
// link says nothing about the version. Before the last wave, the agent gets another try for it: the
// wave may have nobody else.
func (t *tx) updateOffline(c *command, p *progressRow, row *executionRow) {
	a := c.active
	switch {
	case !t.uses(LevelEvidence) || a.waiting.Contains(c.ordinal):
		t.countAgain(a, p, c.ordinal)
	case row.lostLink() && p.Wave == len(a.waves):
		a.offline = roaring.AndNot(a.offline, roaring.BitmapOf(c.ordinal))
		t.offline[a.row.ID] = a
		p.Offline, p.Failed = max(0, p.Offline-1), p.Failed+1
	case row.lostLink() && row.CancelAt.IsZero() && row.mayGiveBack():
		*row = t.nextTry(c, row, tryRow{GivenBack: true})
	case row.State.Terminal() || row.Evidence.Began || !t.machine.displaced(a, c.ordinal, p):
		t.countAgain(a, p, c.ordinal)
	}
}

// lostLink reports whether a command has failed in the way that a machine without a link does.
func (x *executionRow) lostLink() bool {
	return x.State.Failed() && x.Failure != nil && (x.Failure.Class == api.ErrorNetwork || x.Failure.Class == api.ErrorDeadline)
}

// endReplaced calls endUnproven for the offline agents whose places others have taken.
func (t *tx) endReplaced(r *activeRollout) {
	replaced := roaring.And(r.offline, r.unfinishedSet())
	if r.current != nil {
		replaced.And(r.current)
	}
	t.endUnproven(r, replaced)
}

// endUnproven ends the commands of agents that have left the open wave when their rollout expires, and takes back the
// version that the wave has assigned to them. Otherwise they, or a follow-up, would install a version
// that no wave has proven.
func (t *tx) endUnproven(r *activeRollout, agents *roaring.Bitmap) {
	r.offline = roaring.AndNot(r.offline, agents)
	for _, ordinal := range roaring.And(agents, r.open).ToArray() {
		t.expirePosition(position{rollout: r.row.ID, ordinal: ordinal})
	}
	if a := t.machine.index.assignmentOf(&r.row); a != nil && r.row.FollowUpOf == "" {
		a.reached = roaring.AndNot(a.reached, agents)
		t.putAssignment(a)
	}
}

// countAgain makes the open wave count an agent that was offline.
func (t *tx) countAgain(a *activeRollout, p *progressRow, ordinal uint32) {
	a.offline = roaring.AndNot(a.offline, roaring.BitmapOf(ordinal))
	t.offline[a.row.ID] = a
	if a.waiting.Contains(ordinal) {
		return
	}
	p.Size++
	if a.inOpenWave(ordinal) {
		p.Offline = max(0, p.Offline-1)
	} else {
		a.current.Add(ordinal)
	}
}

// putOffline writes which agents are offline, and which of them have joined the open wave.
func (t *tx) putOffline(a *activeRollout) {
	t.putBitmap(idKey(keyWave, a.row.ID), a.current)
	if key := idKey(keyOffline, a.row.ID); a.offline.IsEmpty() {
		t.delete(key)
	} else {
		t.putBitmap(key, a.offline)
	}
}

// AgentSet returns agents as a bitmap for Missing. Unknown IDs are ignored.
func (m *Machine) AgentSet(ids []string) ([]byte, error) {
	ordinals := make([]uint32, 0, len(ids))
	for some := range slices.Chunk(ids, 1000) { // a whole fleet would stall the log, and with it all polls
		m.mu.RLock()
		for _, id := range some {
			if ordinal, ok := m.index.ordinals[id]; ok {
				ordinals = append(ordinals, ordinal)
			}
		}
		m.mu.RUnlock()
	}
	slices.Sort(ordinals)
	return encodeBitmap(roaring.BitmapOf(ordinals...))
}

// Missing returns the entries that tell running rollouts which of their agents are offline,
// given bitmaps of all agents that are online. It returns none for a rollout that would not
// change.
func (m *Machine) Missing(online ...[]byte) ([]SetOffline, error) {
	here, err := union(online)
	if err != nil {
		return nil, err
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	var out []SetOffline
	for _, a := range m.index.active {
		if !a.notesOffline() {
			continue
		}
		released := a.unfinishedSet()
		offline := roaring.AndNot(roaring.Or(released, a.waiting), here)
		if m.Level() >= LevelEvidence {
			offline.AndNot(roaring.Or(a.begun, a.displaced))
		}
		left := !roaring.AndNot(roaring.And(released, offline), a.offline).IsEmpty()
		// A waiting agent that is back can take the place of one that is not.
		draws := a.wave < len(a.waves) && (!a.named() || m.index.takesStandIns(a))
		stuck := draws && roaring.AndNot(released, roaring.Or(a.offline, a.displaced)).IsEmpty()
		back := stuck && !roaring.AndNot(roaring.And(a.waiting, a.offline), offline).IsEmpty()
		if !left && !back {
			continue
		}
		encoded, err := encodeBitmap(offline)
		if err != nil {
			return nil, err
		}
		out = append(out, SetOffline{Rollout: a.row.ID, Agents: encoded})
	}
	return out, nil
}

// union decodes bitmaps, and returns the agents that are in any of them.
func union(encoded [][]byte) (*roaring.Bitmap, error) {
	all := roaring.New()
	for _, b := range encoded {
		set, err := decodeBitmap(b)
		if err != nil {
			return nil, err
		}
		all.Or(set)
	}
	return all, nil
}

// Working returns up to limit agents that a rollout is waiting for: they may have their
// command, have not finished it, and are online.
// Unless among is nil, only its agents count.
func (m *Machine) Working(rolloutID string, among *roaring.Bitmap, limit int) []string {
	m.mu.RLock()
	defer m.mu.RUnlock()
	a := m.index.byID[rolloutID]
	if a == nil {
		return nil
	}
	var ids []string
	for it := roaring.And(a.working(), cmp.Or(among, m.index.all)).Iterator(); it.HasNext() && len(ids) < limit; {
		ids = append(ids, m.index.agents[it.Next()].id)
	}
	return ids
}

// HasRunning reports whether a rollout is running, or has agents whose silence matters.
func (m *Machine) HasRunning() bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, a := range m.index.active {
		if a.notesOffline() || len(a.silent) > 0 || !a.mustPoll().IsEmpty() {
			return true
		}
	}
	return false
}
