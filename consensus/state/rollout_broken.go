package state

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/cockroachdb/pebble/v2"

	"redflag/api"
)

// A machine is broken if it fails, stops responding or becomes unhealthy while it holds a turn under a concurrency
// limit. It then stops the other machines of its groups, such as its site, in all rollouts of that artifact that have
// such a limit. This lasts beyond the rollout, until a command succeeds on the machine, the machine is revoked, or an
// operator resumes. Under a built-in limit it only keeps its own turn, for all artifacts, until it works again. A machine
// that becomes unhealthy without holding a turn is recorded as broken too, but stops no other machine.

// brokenRow records that a change has left a machine failed, unreachable or unhealthy.
type brokenRow struct {
	Groups   []string `cbor:"1,keyasint"`
	Lost     bool     `cbor:"2,keyasint,omitempty"`
	Rollback bool     `cbor:"3,keyasint,omitempty"` // the change that broke the machine was a rollback
	// Unhealthy means that a service or a health check still fails. The success of another patch set does not
	// necessarily fix that.
	Unhealthy bool `cbor:"4,keyasint,omitempty"`
	// Command is the command that has broken the machine, if its plan was completed. Lasting are those of Groups that
	// still wait once the machine has repaired itself, because an operator has set their limits.
	Command string   `cbor:"5,keyasint,omitempty"`
	Lasting []string `cbor:"6,keyasint,omitempty"`
}

// describeBroken returns a phrase that says what has happened to a broken machine.
func (x *index) describeBroken(ordinal uint32, d brokenRow) string {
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

// brokenAgentsFor returns the machines that an earlier version of a rollout's artifact has left failed, unreachable or
// unhealthy. The rollout may repair these machines.
func (x *index) brokenAgentsFor(r *rolloutRow) *roaring.Bitmap {
	if !r.Kind.ChangesMachine() {
		return roaring.New()
	}
	return roaring.BitmapOf(slices.Collect(maps.Keys(x.down.rows[r.Artifact]))...)
}

// needsRepair reports whether a version of the rollout's artifact has broken a machine, so that the other machines of
// its site or label group must wait. They wait until a command succeeds on the broken machine.
func (x *index) needsRepair(a *activeRollout, ordinal uint32) bool {
	return len(x.down.rows[a.row.Artifact][ordinal].Groups) > 0
}

func brokenKey(artifact string, ordinal uint32) []byte {
	return binary.BigEndian.AppendUint32(append(idKey(keyDown, artifact), 0), ordinal)
}

// brokenIndex keeps the broken machines in memory, because every poll of another machine in their groups checks them.
type brokenIndex struct {
	rows    map[string]map[uint32]brokenRow // by artifact and agent
	byGroup map[[2]string][]uint32          // by artifact and group
}

func newBrokenIndex() *brokenIndex {
	return &brokenIndex{rows: map[string]map[uint32]brokenRow{}, byGroup: map[[2]string][]uint32{}}
}

func (x *brokenIndex) load(r pebble.Reader) error {
	from, to := kindSpan(keyDown)
	return scanRows(r, from, to, func(key, value []byte) (bool, error) {
		var row brokenRow
		err := unmarshal(value, &row)
		x.set(string(key[1:len(key)-5]), ordinalOf(key), &row)
		return true, err
	})
}

// set replaces the row of a machine, or removes it if row is nil.
func (x *brokenIndex) set(artifact string, ordinal uint32, row *brokenRow) {
	for _, group := range x.rows[artifact][ordinal].Groups {
		key := [2]string{artifact, group}
		x.byGroup[key] = slices.DeleteFunc(x.byGroup[key], func(o uint32) bool { return o == ordinal })
		if len(x.byGroup[key]) == 0 {
			delete(x.byGroup, key)
		}
	}
	delete(x.rows[artifact], ordinal)
	if row == nil {
		return
	}
	if x.rows[artifact] == nil {
		x.rows[artifact] = map[uint32]brokenRow{}
	}
	x.rows[artifact][ordinal] = *row
	for _, group := range row.Groups {
		key := [2]string{artifact, group}
		x.byGroup[key] = append(x.byGroup[key], ordinal)
	}
}

func (x *brokenIndex) inGroup(artifact, group string) []uint32 {
	return x.byGroup[[2]string{artifact, group}]
}

// setBroken records that a version of an artifact has broken a machine. A nil row clears that record.
func (t *tx) setBroken(artifact string, ordinal uint32, row *brokenRow) {
	down := t.machine.index.down
	if _, is := down.rows[artifact][ordinal]; row != nil {
		t.put(brokenKey(artifact, ordinal), row)
	} else if is {
		t.delete(brokenKey(artifact, ordinal))
	}
	down.set(artifact, ordinal, row)
}

// clearBroken forgets that a machine is broken, for all artifacts.
func (t *tx) clearBroken(ordinal uint32) {
	for artifact := range t.machine.index.down.rows {
		t.setBroken(artifact, ordinal, nil)
	}
}

// updateBroken marks a machine as broken or recovered when its command changes. before is the command's old row, and
// row the new one.
func (t *tx) updateBroken(c *command, before, row *executionRow) {
	if !c.rollout.Kind.ChangesMachine() {
		return
	}
	x := t.machine.index
	d := x.down.rows[c.rollout.Artifact][c.ordinal]
	succeeds := isSuccess(row.State) && !isSuccess(before.State)
	soaked := row.countsAsSuccess() && !before.countsAsSuccess() && !row.Evidence.Untried
	if succeeds || (d.Lost && soaked) {
		// A passed observation period (soak) clears only the record of a machine that was unreachable (Lost). A
		// recorded failure stays, because a later patch set may have caused it.
		t.noteRecovery(c, row)
		return
	}
	if !row.hasNewFailure(before) || !x.all.Contains(c.ordinal) {
		return
	}
	groups := before.Groups
	if c.rollout.Plan.Completed {
		lasting := slices.DeleteFunc(slices.Clone(groups), c.rollout.hasShortTurns)
		if row.leavesMachineAsItWas(before) {
			groups = lasting
		}
		if len(groups) > 0 || row.leavesUnhealthy() {
			d.Command, d.Lasting = api.TryID(c.rollout.ID, c.agentID, before.try()), lasting
		}
	} else if len(groups) > 0 {
		d.Command, d.Lasting = "", nil
	}
	if len(groups) > 0 {
		d.Groups = groups
		d.Lost = row.Evidence.Concern == api.ConcernLost
		d.Rollback = c.rollout.Kind == api.KindRollback
	}
	if c.rollout.assignsVersion() && row.leavesUnhealthy() {
		d.Unhealthy = true
	}
	if len(d.Groups) > 0 || d.Unhealthy {
		t.setBroken(c.rollout.Artifact, c.ordinal, &d)
	}
}

// hasNewFailure reports whether a command's row shows a failure that its previous row did not.
func (x *executionRow) hasNewFailure(before *executionRow) bool {
	retried := x.try() > before.try() && !leavesUnchanged(x.Earlier[len(x.Earlier)-1].Failure)
	known := before.countsAsFailure() && x.State == before.State && x.Evidence.Concern == before.Evidence.Concern
	return retried || (x.countsAsFailure() && !known)
}

// leavesMachineAsItWas reports whether a try that has just failed was undone, or has changed nothing.
func (x *executionRow) leavesMachineAsItWas(before *executionRow) bool {
	if x.try() > before.try() {
		return false // hasNewFailure counts such a try only if it may have changed the machine
	}
	return x.State == api.StateRolledBack || (x.State == api.StateFailed && x.Failure != nil && leavesUnchanged(x.Failure))
}

// leavesUnhealthy reports whether a command has left its change in place although the machine failed a health check,
// either at once or in the observation period after the change.
func (x *executionRow) leavesUnhealthy() bool {
	failsCheck := x.State == api.StateFailed && x.Failure != nil && x.Failure.Class == api.ErrorHealth
	return failsCheck || x.Evidence.Concern == api.ConcernUnwell
}

// noteRecovery clears the record that a machine is broken, after a command has succeeded on the machine. If the machine
// is still unhealthy, the record stays.
func (t *tx) noteRecovery(c *command, row *executionRow) {
	if !row.Evidence.Unhealthy {
		t.setBroken(c.rollout.Artifact, c.ordinal, nil)
		return
	}
	d := t.machine.index.down.rows[c.rollout.Artifact][c.ordinal]
	d.Unhealthy = true
	t.setBroken(c.rollout.Artifact, c.ordinal, &d)
}

// UnhealthyAgents returns the machines that a version of an artifact has made unhealthy, and that are not known to
// have recovered.
func (m *Machine) UnhealthyAgents(artifact string) *roaring.Bitmap {
	m.mu.RLock()
	defer m.mu.RUnlock()
	machines := roaring.New()
	for ordinal, d := range m.index.down.rows[artifact] {
		setMembership(machines, ordinal, d.Unhealthy)
	}
	return machines
}

// UnhealthyByArtifact returns, for each artifact, the machines that a version of the artifact has made unhealthy.
// Machines that are known to have recovered are left out.
func (m *Machine) UnhealthyByArtifact() map[string]*roaring.Bitmap {
	m.mu.RLock()
	artifacts := slices.Collect(maps.Keys(m.index.down.rows))
	m.mu.RUnlock()
	all := map[string]*roaring.Bitmap{}
	for _, artifact := range artifacts {
		all[artifact] = m.UnhealthyAgents(artifact)
	}
	return all
}

// presumeHealthy clears the unhealthy flag of the machines that a stopped rollout has reached, when an operator resumes
// the rollout. The agents can set the flag again. A broken machine that makes the rest of its site or label group wait
// still does so afterwards.
func (t *tx) presumeHealthy(a *assignment) {
	for ordinal, d := range t.machine.index.down.rows[a.row.Artifact] {
		switch {
		case !d.Unhealthy || !a.reached.Contains(ordinal):
		case len(d.Groups) == 0:
			t.setBroken(a.row.Artifact, ordinal, nil)
		default:
			d.Unhealthy = false
			t.setBroken(a.row.Artifact, ordinal, &d)
		}
	}
}

// reopenSites lets the given rollouts (batches) continue in the sites and label groups where a broken or unreachable
// machine makes the others wait. Broken machines that do not concern these rollouts stay recorded, because they may
// belong to another operator.
func (t *tx) reopenSites(artifact string, selector api.Selector, plan *api.Plan, batches ...*activeRollout) {
	if !plan.TakesTurns() && !plan.Completed {
		return
	}
	x := t.machine.index
	waiting := map[string]int{}
	for _, a := range batches {
		sites := map[uint32]string{}
		t.eachExecution(a.row.ID, func(ordinal uint32, row *executionRow) { sites[ordinal] = row.Site })
		for _, ordinal := range a.unfinishedSet().ToArray() {
			// The size only decides whether the site is a group at all.
			maps.Copy(waiting, x.concurrencyLimitsOf(&a.row, ordinal, &Site{Name: sites[ordinal], Size: 2}))
		}
	}
	concerns := func(ordinal uint32, groups []string) bool {
		return selector.Matches(&x.rows[ordinal].Agent) || slices.ContainsFunc(groups, func(g string) bool { return waiting[g] > 0 })
	}
	for ordinal, d := range x.down.rows[artifact] {
		if concerns(ordinal, d.Groups) {
			t.setBroken(artifact, ordinal, nil)
		}
	}
	for other, rows := range x.down.rows {
		for ordinal, d := range rows {
			if plan.Completed && d.keepsShortTurn() && concerns(ordinal, d.Groups) {
				t.endShortTurns(other, ordinal, d)
			}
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
