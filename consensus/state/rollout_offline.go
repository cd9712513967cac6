package state

import (
	"cmp"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// SetOffline tells a rollout which of its agents are offline. The current wave does not wait for them: other agents
// take their places, and they get the command when they are back. An agent counts again with its next lease or
// report. This covers only agents that have not begun to change their machine; SetSilent
// covers the others.
type SetOffline struct {
	Rollout string `cbor:"1,keyasint"`
	Agents  []byte `cbor:"2,keyasint"` // bitmap; agents that are finished or not part of the rollout are ignored
}

func (SetOffline) entryType() EntryType { return TypeSetOffline }

func (e SetOffline) apply(t *tx) []*api.Error { return singleResult(e.markOffline(t)) }

func (e SetOffline) markOffline(t *tx) *api.Error {
	a := t.machine.index.byID[e.Rollout]
	if a == nil || !a.tracksOffline() {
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
	offline.AndNot(roaring.Or(a.begun, a.displaced))
	released := a.unfinishedSet()
	counted := a.workingAgents()
	gone := roaring.And(counted, offline)
	// The wave shrinks by n, the number of its own agents that have gone offline. Agents of earlier waves may be
	// unfinished too, and must not be included in n.
	wave := p.waveCounts()
	earlier := max(0, int(counted.GetCardinality())-(p.Size-wave.Succeeded-wave.Failed))
	n := max(0, int(gone.GetCardinality())-earlier)
	if a.current != nil {
		n = int(gone.AndCardinality(a.current))
	}
	p.Size = p.Size - n
	p.Offline = p.Offline + n
	a.offline = roaring.Or(roaring.And(a.offline, released), roaring.And(offline, roaring.Or(released, a.waiting)))
	t.offline[a.row.ID] = a
	t.looked = a
	t.replaceOffline(a, p)
	return nil
}

// tracksOffline reports whether a rollout needs to know which agents are offline. A running rollout always does. A
// paused or halted rollout does while agents have unfinished commands. Those commands can time out, and being offline
// must not count as a failure.
func (a *activeRollout) tracksOffline() bool {
	return a.state == api.RolloutRunning || (a.row.closedAt().IsZero() && !a.open.IsEmpty())
}

// replaceOffline adds agents of later waves to the current wave in place of offline ones, so that some machine tests
// the version before the next wave gets it.
func (t *tx) replaceOffline(a *activeRollout, p *progressRow) {
	if p.Wave >= len(a.waves) || a.hasFixedWave() {
		return
	}
	if a.current != nil && !a.standInsOfWave().IsEmpty() { // substitute canaries are added one at a time
		return
	}
	n := a.countVacancies(p)
	if n <= 0 {
		return
	}
	next := t.pickAgents(a, t.candidatesForWave(a), n)
	if next.IsEmpty() {
		return
	}
	p.Size += int(next.GetCardinality())
	p.Released += int(next.GetCardinality())
	t.releaseAgents(a, next)
}

// countVacancies returns the number of unfilled places in the current wave. A place becomes free when its agent is
// offline, is revoked, or moves to a later wave.
func (a *activeRollout) countVacancies(p *progressRow) int {
	n := a.waves[p.Wave-1] - p.Released + a.countOffline() + p.Revoked
	for _, ordinal := range p.Yielded {
		// An agent whose command has finished is already counted in p.Revoked.
		if a.hasUnfinishedCommand(ordinal) {
			n++
		}
	}
	if a.isDefaultCanaryWave() && p.Released > 0 { // no other machine is put at risk while one canary is left
		return min(n, 1-p.Size)
	}
	return n
}

// isWaveRefilled reports whether other agents have taken the places of all offline agents in the current wave.
func (a *activeRollout) isWaveRefilled(p *progressRow) bool {
	return p.Wave < len(a.waves) && !a.hasFixedWave() && p.Size > 0 && a.countVacancies(p) <= 0
}

// hasLostPlace reports whether an agent must wait for the next wave, because another one took its place while it was
// offline. Otherwise more machines would get the version than the wave allows.
func (m *Machine) hasLostPlace(a *activeRollout, ordinal uint32, p *progressRow) bool {
	switch {
	case !a.row.Kind.ChangesMachine(), !a.offline.Contains(ordinal), !a.inOpenWave(ordinal):
		return false
	case a.isDefaultCanaryWave() && m.index.rows[ordinal].Agent.Labels[api.CanaryLabel] == api.CanaryRing:
		return false
	case m.index.needsRepair(a, ordinal):
		// A broken machine keeps its place, because the agent that replaced it may be waiting for the repair.
		return false
	case a.current != nil && slices.Contains(a.standIns, ordinal):
		// Substitute test machines (stand-ins) run one at a time, so this machine waits while the wave expects another
		// result.
		return p.waveCounts().Succeeded < p.Size
	}
	return a.isWaveRefilled(p)
}

// hasLostPlace reports whether another agent took the place of this command's agent in the wave, while that agent was
// offline. Unlike t.progressOf, it reads the rollout's progress without marking the rollout as changed.
func (t *tx) hasLostPlace(c *command) bool {
	if !c.active.offline.Contains(c.ordinal) {
		return false
	}
	p, changed := t.progress[c.rollout.ID]
	if !changed {
		p = &progressRow{}
	}
	return (changed || t.get(idKey(keyProgress, c.rollout.ID), p)) && t.machine.hasLostPlace(c.active, c.ordinal, p)
}

// updateOffline decides whether the wave counts an offline agent again, now that the agent's command gets a new row. A
// network failure or a timeout says nothing about the version, so the wave does not count it as a failure. Before the
// last wave, the agent gets another try after such a failure, because the wave may have no other machine.
func (t *tx) updateOffline(c *command, p *progressRow, row *executionRow) {
	a := c.active
	switch {
	case a.waiting.Contains(c.ordinal):
		t.markOnlineAgain(a, p, c.ordinal)
	case row.failedForNetwork() && p.Wave == len(a.waves):
		a.offline = roaring.AndNot(a.offline, roaring.BitmapOf(c.ordinal))
		t.offline[a.row.ID] = a
		p.Offline = max(0, p.Offline-1)
		p.Failed = p.Failed + 1
	case row.failedForNetwork() && row.CancelAt.IsZero() && row.mayGiveBack():
		*row = t.nextTryRow(c, row, tryRow{GivenBack: true})
	case row.State.Terminal() || row.Evidence.Began || !t.machine.hasLostPlace(a, c.ordinal, p):
		t.markOnlineAgain(a, p, c.ordinal)
	}
}

// failedForNetwork reports whether a command failed with a network error or a timeout, as it would on a machine that
// is offline.
func (x *executionRow) failedForNetwork() bool {
	return x.State.Failed() && x.Failure != nil && (x.Failure.Class == api.ErrorNetwork || x.Failure.Class == api.ErrorDeadline)
}

// endReplacedCommands ends the commands of offline agents that have lost their place in the wave to other agents.
func (t *tx) endReplacedCommands(r *activeRollout) {
	replaced := roaring.And(r.offline, r.unfinishedSet())
	if r.current != nil {
		replaced.And(r.current)
	}
	t.endCommandsAndUnassign(r, replaced)
}

// endCommandsAndUnassign ends the commands of the given agents, which had left the current wave when their rollout expired. It
// also stops assigning the rollout's version to these agents. Otherwise they could later install a version that no wave
// has tested.
func (t *tx) endCommandsAndUnassign(r *activeRollout, agents *roaring.Bitmap) {
	r.offline = roaring.AndNot(r.offline, agents)
	for _, ordinal := range roaring.And(agents, r.open).ToArray() {
		t.expirePosition(position{rollout: r.row.ID, ordinal: ordinal})
	}
	if a := t.machine.index.assignmentOf(&r.row); a != nil && r.row.FollowUpOf == "" {
		a.reached = roaring.AndNot(a.reached, agents)
		t.putAssignment(a)
	}
}

// markOnlineAgain marks an offline agent as online again, so that the current wave waits for its result.
func (t *tx) markOnlineAgain(a *activeRollout, p *progressRow, ordinal uint32) {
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

// putOffline writes a rollout's set of offline agents, and the set of agents in its current wave.
func (t *tx) putOffline(a *activeRollout) {
	t.putBitmap(idKey(keyWave, a.row.ID), a.current)
	if key := idKey(keyOffline, a.row.ID); a.offline.IsEmpty() {
		t.delete(key)
	} else {
		t.putBitmap(key, a.offline)
	}
}

// AgentSet converts agent IDs to an encoded bitmap. Unknown IDs are ignored.
func (m *Machine) AgentSet(ids []string) ([]byte, error) {
	ordinals := make([]uint32, 0, len(ids))
	for some := range slices.Chunk(ids, 1000) { // lock in chunks: holding the lock for a whole fleet would stall the log and all polls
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

// OfflineEntries returns the log entries that tell running rollouts which of their agents are offline. online holds
// encoded bitmaps that together contain all online agents. A rollout gets no entry if the entry would change nothing.
func (m *Machine) OfflineEntries(online ...[]byte) ([]SetOffline, error) {
	here, err := decodeUnion(online)
	if err != nil {
		return nil, err
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	var out []SetOffline
	for _, a := range m.index.active {
		if !a.tracksOffline() {
			continue
		}
		released := a.unfinishedSet()
		offline := roaring.AndNot(roaring.Or(released, a.waiting), here)
		offline.AndNot(roaring.Or(a.begun, a.displaced))
		left := !roaring.AndNot(roaring.And(released, offline), a.offline).IsEmpty()
		// An agent of a later wave that is online again can replace one that is still offline.
		draws := a.wave < len(a.waves) && (!a.hasFixedWave() || m.index.takesStandIns(a))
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

// decodeUnion decodes bitmaps, and returns the agents that are in any of them.
func decodeUnion(encoded [][]byte) (*roaring.Bitmap, error) {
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

// WorkingAgents returns the IDs of up to limit agents that a rollout is waiting for. These agents are online, are in a
// wave that has opened, and have not finished their command. If among is not nil, only agents in among are returned.
func (m *Machine) WorkingAgents(rolloutID string, among *roaring.Bitmap, limit int) []string {
	m.mu.RLock()
	defer m.mu.RUnlock()
	a := m.index.byID[rolloutID]
	if a == nil {
		return nil
	}
	var ids []string
	for it := roaring.And(a.workingAgents(), cmp.Or(among, m.index.all)).Iterator(); it.HasNext() && len(ids) < limit; {
		ids = append(ids, m.index.agents[it.Next()].id)
	}
	return ids
}

// NeedsOnlineAgents reports whether any rollout needs to know which agents are online. A rollout needs to know if it is
// running, or if some of its agents are changing their machine or are being observed after a change.
func (m *Machine) NeedsOnlineAgents() bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, a := range m.index.active {
		if a.tracksOffline() || len(a.silent) > 0 || !a.agentsThatMustPoll().IsEmpty() {
			return true
		}
	}
	return false
}
