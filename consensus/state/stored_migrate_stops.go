package state

import (
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// migrateStops converts the rows from below levelStops. Pauses, halts, aborts and plans move from rollouts to
// assignments (the lasting records of which version machines should have). Failed machines are recorded as broken.
func (t *tx) migrateStops() {
	x := t.machine.index
	t.migrateLateSuccesses()
	rollouts := t.storedRollouts()
	pauses := t.pausesInAudit()
	for _, a := range x.active {
		t.migrateRollout(a)
	}
	for _, a := range x.assignments {
		t.migrateAssignment(a, rollouts, pauses)
	}
	t.migratePatchSets()
	for _, a := range x.active {
		if a.row.followsSelector() {
			for _, ordinal := range roaring.AndNot(roaring.Or(a.unfinishedSet(), a.waiting), x.selectAgents(a.row.Selector)).ToArray() {
				t.cancelAsUnselected(a, ordinal)
			}
		}
	}
	t.migrateFreezes()
}

// migrateLateSuccesses finds the stored commands that succeeded after they had timed out, and adds them to their rollouts'
// counts of late successes.
func (t *tx) migrateLateSuccesses() {
	for _, r := range t.storedRollouts() {
		late := map[uint32]api.State{}
		prefix := executionPrefix(r.ID)
		t.fail(scanRows(t.batch, prefix, prefixEnd(prefix), func(key, value []byte) (bool, error) {
			var x executionRow
			err := unmarshal(value, &x)
			if x.Late != nil && isSuccess(x.Late.State) {
				late[ordinalOf(key)] = x.Late.State
			}
			return true, err
		}))
		for _, ordinal := range slices.Sorted(maps.Keys(late)) {
			t.countLateSuccess(r.ID, t.machine.index.agents[ordinal].region, late[ordinal])
		}
	}
}

// storedRollout is a rollout in the state, finished or not.
type storedRollout struct {
	rolloutRow
	progress progressRow
}

// storedRollouts returns all rollouts, the oldest first.
func (t *tx) storedRollouts() (all []*storedRollout) {
	t.eachRow(keyOrder, func(_, id []byte) error {
		all = append(all, &storedRollout{rolloutRow: rolloutRow{ID: string(id)}})
		return nil
	})
	for _, r := range all {
		t.get(idKey(keyRollout, r.ID), &r.rolloutRow)
		t.get(idKey(keyProgress, r.ID), &r.progress)
	}
	return all
}

// pausesInAudit reads the audit log, and returns for each rollout whether an operator last paused it (true) or
// resumed it (false). The audit log is needed because the row of a finished rollout shows a pause only if the
// operator gave a reason.
func (t *tx) pausesInAudit() map[string]bool {
	paused := map[string]bool{}
	t.eachRow(keyAudit, func(_, value []byte) error {
		var r api.AuditRecord
		err := unmarshal(value, &r)
		for action, pauses := range map[api.RolloutAction]bool{api.RolloutPause: true, api.RolloutResume: false} {
			path, _, _ := strings.Cut(r.Target, "?")
			if r.Signed && r.Action == "POST /v1/rollouts/{id}/"+string(action) {
				id, _ := url.PathUnescape(strings.TrimSuffix(strings.TrimPrefix(path, "/v1/rollouts/"), "/"+string(action)))
				paused[id] = pauses
			}
		}
		return err
	})
	return paused
}

// migrateRollout converts an unfinished rollout from below levelStops.
// If a failed machine keeps the rollout from continuing in its site, the machine is recorded as broken.
func (t *tx) migrateRollout(a *activeRollout) {
	// If a request had no expiry, nodes chose either this value or api.DefaultExpiry.
	const withDataCap = api.Duration(45 * 24 * time.Hour)
	row := &a.row
	chosen := row.Plan.Expiry == api.DefaultExpiry || row.Plan.Expiry == withDataCap
	row.Stops = true
	row.Renews = row.Kind == api.KindInstall && (chosen || (row.FollowUpOf != "" && row.RetryOf == ""))
	t.put(idKey(keyRollout, row.ID), row)
	broken := map[uint32]*brokenRow{}
	var retried []uint32
	t.eachExecution(row.ID, func(ordinal uint32, x *executionRow) {
		if len(x.Groups) > 0 && x.stopsItsGroups() && t.machine.index.all.Contains(ordinal) {
			broken[ordinal] = &brokenRow{Groups: x.Groups, Lost: x.Evidence.Concern == api.ConcernLost, Rollback: row.Kind == api.KindRollback}
		}
		if x.State == api.StatePending && len(x.Groups) > 0 {
			retried = append(retried, ordinal)
		}
	})
	for _, ordinal := range slices.Sorted(maps.Keys(broken)) {
		t.setBroken(row.Artifact, ordinal, broken[ordinal])
	}
	// An agent that waits for a retry gives up its slot under the concurrency limit (its turn).
	for _, ordinal := range retried {
		t.freeTurn(a, ordinal)
	}
}

// stopsItsGroups reports whether a command that still holds its turn made the rest of its groups wait below levelStops.
// A command that is pending or was replaced holds its turn only if an earlier try has failed.
func (x *executionRow) stopsItsGroups() bool {
	replaced := x.State == api.StateCancelled && x.ReplacedBy != ""
	return x.countsAsFailure() || x.State == api.StatePending || replaced
}

// migrateAssignment converts an assignment (the record of which version machines should have) from below
// levelStops. It fills in the new fields from the assignment's rollouts. If one of these rollouts was
// stopped, it stops the assignment too.
func (t *tx) migrateAssignment(a *assignment, rollouts []*storedRollout, pauses map[string]bool) {
	x := t.machine.index
	var first *storedRollout
	var stop *stopRow
	members := roaring.New()
	replaced := roaring.New()
	replacedBy := ""
	rolledBack := false
	for _, r := range rollouts {
		if r.Kind == api.KindRollback && r.FollowUpOf == "" && r.RetryOf == "" && (a.isUndoneBy(&r.rolloutRow) || r.Undoes == "") && r.Artifact == a.row.Artifact && r.Index > a.row.Index {
			a.row.UndoPlan = undoPlan(&r.rolloutRow)
			rolledBack = rolledBack || r.RollbackOf == a.row.Rollout
		}
		if r.Kind != api.KindInstall || x.assignmentOf(&r.rolloutRow) != a {
			continue
		}
		if r.FollowUpOf == "" {
			first = r
		}
		if stop == nil && (r == first || r.ID == a.row.FollowUp || x.byID[r.ID] != nil) {
			stop = r.stop(pauses[r.ID])
		}
		some, err := getMembers(t.batch, r.ID)
		t.fail(err)
		if err != nil {
			return
		}
		members.Or(some)
		t.eachExecution(r.ID, func(ordinal uint32, row *executionRow) {
			if isSuccess(row.State) && !row.EndedAt.Before(x.rows[ordinal].Agent.EnrolledAt) {
				a.done.Add(ordinal)
			} else if row.State == api.StateCancelled && row.ReplacedBy != "" {
				replaced.Add(ordinal)
				replacedBy = row.ReplacedBy
			}
		})
	}
	if first == nil { // the original rollout has been deleted from the history
		members.Or(x.coveredBeforeStops(a))
		a.done.Or(members)
		t.recreateDeletedRollout(a)
	} else {
		a.row.Plan = planForLateAgents(first.Plan)
	}
	if a.row.Open {
		a.reached = members
	}
	a.row.Stops = true
	a.excluded = roaring.Or(a.excluded, roaring.AndNot(replaced, a.done))
	t.putAssignment(a)
	working := x.byID[a.row.Rollout] != nil && !x.byID[a.row.Rollout].hasNoWorkingAgents()
	if stop == nil && replacedBy != "" && a.done.IsEmpty() && !working {
		stop = &stopRow{State: api.RolloutPaused, Halt: &haltRow{Cause: haltReplaced, By: replacedBy}}
	}
	t.migrateActiveRollouts(a, stop, rolledBack && !x.isOnlyVersion(a))
}

// coveredBeforeStops returns the agents that should have an assigned version below levelStops. Unlike today, these
// include the reached agents that no longer match the selector.
func (x *index) coveredBeforeStops(a *assignment) *roaring.Bitmap {
	reached := roaring.AndNot(a.reached, a.excluded)
	for _, s := range a.row.Without {
		reached.AndNot(roaring.AndNot(x.selectAgents(s), a.kept))
	}
	return roaring.Or(reached, x.coveredAgents(a))
}

// stop returns how and why a rollout was stopped, or nil if it was not. paused is true if the audit log shows that an
// operator paused the rollout and did not resume it.
func (r *storedRollout) stop(paused bool) *stopRow {
	switch p := &r.progress; {
	case p.State == api.RolloutCancelled && r.FollowUpOf == "":
		return &stopRow{State: p.State}
	case p.State == api.RolloutCancelled || p.State == api.RolloutRunning:
	case p.Halt != nil || p.State == api.RolloutHalted:
		return &stopRow{State: api.RolloutHalted, Reason: p.Reason, Halt: p.Halt}
	case strings.HasSuffix(p.Reason, replacedWave):
		by := strings.TrimPrefix(strings.TrimSuffix(p.Reason, replacedWave), "replaced by ")
		return &stopRow{State: api.RolloutPaused, Halt: &haltRow{Cause: haltReplaced, By: by}}
	case p.State == api.RolloutPaused || p.Reason != "" || paused:
		return &stopRow{State: api.RolloutPaused, Reason: p.Reason}
	}
	return nil
}

// migrateActiveRollouts updates the unfinished rollouts of an assignment (the record of which version machines should have).
// Each rollout gets the assignment's soak time, for which a machine must stay healthy. The assignment is then aborted
// if it was rolled back, or else stopped as stop says. Retries are stopped too, because they may include machines
// whose wave never opened.
func (t *tx) migrateActiveRollouts(a *assignment, stop *stopRow, rolledBack bool) {
	for _, r := range t.machine.index.activeRolloutsOf(a) {
		r.row.Plan.Soak = a.row.Plan.Soak
		t.put(idKey(keyRollout, r.row.ID), r.row)
	}
	if rolledBack || stop.isAborted() {
		t.abortAssignment(a, rolledBack)
	} else if stop != nil {
		t.setAssignmentStop(a, stop)
	}
}

// recreateDeletedRollout recreates the deleted rollout of an assignment (the lasting record of which version machines should
// have). The new rollout has no agents. It exists so that operators can pause or abort the assignment by the
// rollout's ID.
func (t *tx) recreateDeletedRollout(a *assignment) {
	row := rolloutRow{
		ID: a.row.Rollout, Kind: api.KindInstall, Artifact: a.row.Artifact, Version: a.row.Version, Selector: a.row.Selector, Plan: a.row.Plan,
		CorrelationID: a.row.CorrelationID, CreatedBy: a.row.CreatedBy, CreatedAt: a.row.Since, ExpiresAt: a.row.Since, Index: a.row.Index,
	}
	if t.get(idKey(keyRollout, row.ID), &rolloutRow{}) { // an operator has reused the ID for another rollout
		return
	}
	t.put(idKey(keyRollout, row.ID), row)
	t.put(idKey(keyProgress, row.ID), progressRow{State: api.RolloutDone, Wave: 1})
	t.putBytes(orderKey(row.Index), []byte(row.ID))
	t.put(position{order: t.index, rollout: row.ID, whole: true}.key(keyEnded), endedRow{At: t.now})
}

// migratePatchSets marks each patch set as done on the machines to which a newer patch set is assigned, so that no machine
// goes back to the older set.
func (t *tx) migratePatchSets() {
	x := t.machine.index
	newer := roaring.New()
	for _, a := range x.assignments {
		if a.isPatchSet() {
			a.done = roaring.Or(a.done, newer)
			newer.Or(x.coveredAgents(a))
		}
	}
}

// migrateFreezes makes agents fetch their settings again if a change freeze is set for a target narrower than the
// whole cluster. In older versions the narrowest freeze replaced the others. Now all freezes apply together.
func (t *tx) migrateFreezes() {
	x := t.machine.index.settings
	if slices.ContainsFunc(x.names(), func(name string) bool {
		return name != string(api.LayerCluster) && x.rows[name].row.Values[api.SettingFreeze] != ""
	}) {
		cluster := x.rows[string(api.LayerCluster)].row
		cluster.Version = t.index
		t.putLayer(api.SettingsLayer{}, cluster)
	}
}
