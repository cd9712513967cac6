package state

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/cockroachdb/pebble/v2"

	"redflag/api"
)

// A machine that fails, is lost or is unwell while it has a turn is down. That outlasts its rollout, and stops its
// groups for the artifact, in all rollouts that take turns. A later success on the machine ends it, and so do its
// revocation and a resume. A machine that is left unhealthy without a turn is down too, but stops nobody.

// downRow is a machine that is down.
type downRow struct {
	Groups   []string `cbor:"1,keyasint"`
	Lost     bool     `cbor:"2,keyasint,omitempty"`
	Rollback bool     `cbor:"3,keyasint,omitempty"` // the change was one
	// Unhealthy means that a service or a health check fails, which the success of another patch set need not change.
	Unhealthy bool `cbor:"4,keyasint,omitempty"`
}

// wordsFor says what has happened to a machine that is down.
func (x *index) wordsFor(ordinal uint32, d downRow) string {
	switch {
	case !d.Lost:
		return "has failed"
	case x.isLost(ordinal):
		return "is lost"
	}
	return "was lost during its turn"
}

func (x *index) isLost(ordinal uint32) bool {
	return slices.ContainsFunc(x.active, func(r *activeRollout) bool { return r.lost.Contains(ordinal) })
}

// brokenFor returns the machines that are down, and that a rollout may repair.
func (x *index) brokenFor(r *rolloutRow) *roaring.Bitmap {
	if !r.Kind.ChangesMachine() {
		return roaring.New()
	}
	return roaring.BitmapOf(slices.Collect(maps.Keys(x.down.rows[r.Artifact]))...)
}

// repairs reports whether a machine stops its groups until a rollout has succeeded on it.
func (x *index) repairs(a *activeRollout, ordinal uint32) bool {
	return len(x.down.rows[a.row.Artifact][ordinal].Groups) > 0
}

func downKey(artifact string, ordinal uint32) []byte {
	return binary.BigEndian.AppendUint32(append(idKey(keyDown, artifact), 0), ordinal)
}

// downIndex has the machines that are down in memory, because each poll of their neighbours needs them.
type downIndex struct {
	rows    map[string]map[uint32]downRow // by artifact and agent
	byGroup map[[2]string][]uint32        // by artifact and group
}

func newDownIndex() *downIndex {
	return &downIndex{rows: map[string]map[uint32]downRow{}, byGroup: map[[2]string][]uint32{}}
}

func (x *downIndex) load(r pebble.Reader) error {
	from, to := kindSpan(keyDown)
	return scanRows(r, from, to, func(key, value []byte) (bool, error) {
		var row downRow
		err := unmarshal(value, &row)
		x.set(string(key[1:len(key)-5]), ordinalOf(key), &row)
		return true, err
	})
}

// set replaces the row of a machine, or removes it if row is nil.
func (x *downIndex) set(artifact string, ordinal uint32, row *downRow) {
	for _, group := range x.rows[artifact][ordinal].Groups {
		key := [2]string{artifact, group}
		if x.byGroup[key] = slices.DeleteFunc(x.byGroup[key], func(o uint32) bool { return o == ordinal }); len(x.byGroup[key]) == 0 {
			delete(x.byGroup, key)
		}
	}
	delete(x.rows[artifact], ordinal)
	if row == nil {
		return
	}
	if x.rows[artifact] == nil {
		x.rows[artifact] = map[uint32]downRow{}
	}
	x.rows[artifact][ordinal] = *row
	for _, group := range row.Groups {
		key := [2]string{artifact, group}
		x.byGroup[key] = append(x.byGroup[key], ordinal)
	}
}

func (x *downIndex) inGroup(artifact, group string) []uint32 {
	return x.byGroup[[2]string{artifact, group}]
}

// setDown records that a machine is down for an artifact, or with nil that it is not.
func (t *tx) setDown(artifact string, ordinal uint32, row *downRow) {
	down := t.machine.index.down
	if _, is := down.rows[artifact][ordinal]; row != nil {
		t.put(downKey(artifact, ordinal), row)
	} else if is {
		t.delete(downKey(artifact, ordinal))
	}
	down.set(artifact, ordinal, row)
}

// clearDown forgets that a machine is down, for all artifacts.
func (t *tx) clearDown(ordinal uint32) {
	for artifact := range t.machine.index.down.rows {
		t.setDown(artifact, ordinal, nil)
	}
}

// watchDown notes whether a machine is down when its command changes from before to row.
func (t *tx) watchDown(c *command, before, row *executionRow) {
	if !c.rollout.Kind.ChangesMachine() {
		return
	}
	x := t.machine.index
	d := x.down.rows[c.rollout.Artifact][c.ordinal]
	succeeds := succeeded(row.State) && !succeeded(before.State)
	soaked := row.good() && !before.good() && !row.Evidence.Untried
	if succeeds || (d.Lost && soaked) { // a soak undoes no failure of a later patch set
		t.noteRecovery(c, row)
		return
	}
	if !row.failsAfter(before) || !x.all.Contains(c.ordinal) {
		return
	}
	if len(before.Groups) > 0 {
		d.Groups = before.Groups
		d.Lost = row.Evidence.Concern == api.ConcernLost
		d.Rollback = c.rollout.Kind == api.KindRollback
	}
	if t.uses(LevelBlocks) && c.rollout.installs() && row.leavesUnhealthy() {
		d.Unhealthy = true
	}
	if len(d.Groups) > 0 || d.Unhealthy {
		t.setDown(c.rollout.Artifact, c.ordinal, &d)
	}
}

// failsAfter reports whether a command has a failure that its row before did not have.
func (x *executionRow) failsAfter(before *executionRow) bool {
	retried := x.try() > before.try() && !leavesUnchanged(x.Earlier[len(x.Earlier)-1].Failure)
	known := before.bad() && x.State == before.State && x.Evidence.Concern == before.Evidence.Concern
	return retried || (x.bad() && !known)
}

// leavesUnhealthy reports whether a machine keeps a change with which it has failed a health check or its soak.
func (x *executionRow) leavesUnhealthy() bool {
	failsCheck := x.State == api.StateFailed && x.Failure != nil && x.Failure.Class == api.ErrorHealth
	return failsCheck || x.Evidence.Concern == api.ConcernUnwell
}

// noteRecovery records that a machine is no longer down after a success, unless it is still unhealthy.
func (t *tx) noteRecovery(c *command, row *executionRow) {
	if !row.Evidence.Unhealthy {
		t.setDown(c.rollout.Artifact, c.ordinal, nil)
		return
	}
	d := t.machine.index.down.rows[c.rollout.Artifact][c.ordinal]
	d.Unhealthy = true
	t.setDown(c.rollout.Artifact, c.ordinal, &d)
}

// Unhealthy returns the machines on which something that a version of an artifact has broken is not known to work again.
func (m *Machine) Unhealthy(artifact string) *roaring.Bitmap {
	m.mu.RLock()
	defer m.mu.RUnlock()
	machines := roaring.New()
	for ordinal, d := range m.index.down.rows[artifact] {
		include(machines, ordinal, d.Unhealthy)
	}
	return machines
}

// UnhealthyByArtifact is Unhealthy for all artifacts.
func (m *Machine) UnhealthyByArtifact() map[string]*roaring.Bitmap {
	m.mu.RLock()
	artifacts := slices.Collect(maps.Keys(m.index.down.rows))
	m.mu.RUnlock()
	all := map[string]*roaring.Bitmap{}
	for _, artifact := range artifacts {
		all[artifact] = m.Unhealthy(artifact)
	}
	return all
}

// presumeHealthy takes a resume to mean that the machines which an assignment has reached are healthy, until their
// agents say otherwise. They still stop their groups.
func (t *tx) presumeHealthy(a *assignment) {
	for ordinal, d := range t.machine.index.down.rows[a.row.Artifact] {
		switch {
		case !d.Unhealthy || !a.reached.Contains(ordinal):
		case len(d.Groups) == 0:
			t.setDown(a.row.Artifact, ordinal, nil)
		default:
			d.Unhealthy = false
			t.setDown(a.row.Artifact, ordinal, &d)
		}
	}
}

// reopenSites lets the groups of some batches go on without their machines that are down or lost. It leaves
// other machines alone, which may be those of another operator.
func (t *tx) reopenSites(artifact string, selector api.Selector, plan *api.Plan, batches ...*activeRollout) {
	if !plan.TakesTurns() {
		return
	}
	x, waiting := t.machine.index, map[string]int{}
	for _, a := range batches {
		sites := map[uint32]string{}
		t.eachExecution(a.row.ID, func(ordinal uint32, row *executionRow) { sites[ordinal] = row.Site })
		for _, ordinal := range a.unfinishedSet().ToArray() {
			maps.Copy(waiting, x.limitsOf(&a.row, ordinal, sites[ordinal]))
		}
	}
	concerns := func(ordinal uint32, groups []string) bool {
		return selector.Matches(&x.rows[ordinal].Agent) || slices.ContainsFunc(groups, func(g string) bool { return waiting[g] > 0 })
	}
	for ordinal, d := range x.down.rows[artifact] {
		if concerns(ordinal, d.Groups) {
			t.setDown(artifact, ordinal, nil)
		}
	}
	for _, a := range x.active {
		for _, ordinal := range slices.Sorted(maps.Keys(a.turns)) {
			if held := a.turns[ordinal]; held.lost && held.changing && concerns(ordinal, held.groups) {
				t.freeTurn(a, ordinal)
			}
		}
	}
}
