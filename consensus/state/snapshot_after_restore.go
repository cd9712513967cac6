package state

import (
	"slices"
	"time"

	"redflag/api"
)

// A backup is older than what signers and agents have seen: they know higher metadata versions, and operators may
// have reversed decisions that the backup still contains. So a restored cluster continues with version numbers that
// nobody has seen, and changes no installed version until an operator allows it.

// RecordRestore is applied to a restored state, before its node starts. It is in no log.
type RecordRestore struct {
	// Authorities and SealedCAKey are the CAs (PEM, the signing one first) and the signing key that
	// the node had, if they are newer than those of the backup.
	Authorities []byte `cbor:"1,keyasint,omitempty"`
	SealedCAKey []byte `cbor:"2,keyasint,omitempty"`
}

// Restore is the last restore of a cluster.
type Restore struct {
	At      time.Time `cbor:"1,keyasint"`
	TakenAt time.Time `cbor:"2,keyasint,omitzero"` // of the backup
	// MinVersion is higher than any metadata version that the cluster can have had. It is the time in milliseconds, so
	// it stays higher if the same backup is restored twice.
	MinVersion int64 `cbor:"3,keyasint"`
	// Event is the ID of the restore's event, or 0 once an operator has resolved the event.
	Event uint64 `cbor:"-"`
}

// restoreReason is the reason of the rollouts that a restore pauses. The replicated state stores this text, so
// changing the words needs a new log level.
const restoreReason = "the cluster was restored from a backup"

var restoreEvent = EventKey{Kind: api.EventClusterRestored, Subject: "cluster"}

func (RecordRestore) entryType() EntryType { return TypeRecordRestore }

func (e RecordRestore) apply(t *tx) []*api.Error {
	var tick tickRow
	t.get(keyTick, &tick)
	row := Restore{At: t.now, TakenAt: tick.At, MinVersion: t.now.UnixMilli()}
	for _, version := range t.trustVersions() {
		row.MinVersion = max(row.MinVersion, version+1)
	}
	t.put(keyRestore, row)
	e.adoptCA(t)
	for _, a := range t.machine.index.active {
		t.resendRunningCommands(a)
		if pausedByRestore(a.state, a.row.Kind) {
			t.pauseAfterRestore(a)
		}
	}
	// Skip ahead in the numbers of follow-up rollouts (rollouts for machines that come later), so that no ID from
	// after the backup is used again. An agent would answer a known ID with the old result.
	for _, a := range t.machine.index.assignments {
		a.row.FollowUps += int(max(time.Second, min(t.now.Sub(tick.At), maxExpiry)) / time.Second)
		t.putAssignment(a)
	}
	if last, ok := loadEvent(t.get, restoreEvent.key()); ok && last.ResolvedAt.IsZero() {
		last.Time = tick.At
		last.AcknowledgedAt = time.Time{}
		last.AcknowledgedBy = ""
		t.announceEvent(&last)
		return singleResult(nil)
	}
	_ = t.openEvent(&Finding{EventKey: restoreEvent, Severity: api.SeverityWarning, Time: tick.At}) // too many events must not prevent a restore
	return singleResult(nil)
}

// resendRunningCommands makes nodes send a rollout's running commands again after a restore. It sets the commands
// back to the state leased, and restarts their timeouts. The restore may have lost their results, and an agent
// repeats its result when it gets the command again.
func (t *tx) resendRunningCommands(a *activeRollout) {
	for _, ordinal := range a.open.ToArray() {
		c := t.commandAt(a, ordinal)
		if c.row == nil {
			continue // the row could not be read because of a disk error
		}
		row := *c.row
		row.State = api.StateLeased
		t.restartTimeout(a, &row)
		t.putExecution(c, row)
	}
}

// extendTimeoutForLostResult restarts a command's timeout if a restore may have lost its result and the rollout is stopped. It
// reports whether it has restarted the timeout. A stopped rollout sends no commands, so the agent has had no chance
// to repeat the result.
func (t *tx) extendTimeoutForLostResult(a *activeRollout, ordinal uint32) bool {
	if a.stopMessage() == "" || !a.row.closedAt().IsZero() || a.cancelRequested(ordinal) {
		return false
	}
	restored := t.lastRestore().At
	if restored.IsZero() {
		return false
	}
	c := t.commandAt(a, ordinal)
	if c.row == nil || c.row.State != api.StateLeased || c.row.LeasedAt.After(restored) {
		return false
	}
	row := *c.row
	t.restartTimeout(a, &row)
	t.moveDeadline(c, &row)
	t.put(executionKey(a.row.ID, ordinal), row)
	return true
}

// restartTimeout lets the timeout of a command count from now. It never shortens a deadline.
func (t *tx) restartTimeout(a *activeRollout, row *executionRow) {
	if deadline := t.now.Add(a.row.Plan.CommandTimeout()); !row.Deadline.IsZero() && row.Deadline.Before(deadline) {
		row.Deadline = deadline
	}
}

// pauseAfterRestore pauses a rollout after a restore. If the rollout's assignment (the record of which version its
// machines should have) is already stopped, the rollout gets the assignment's state and reason instead. That can
// happen to a retry, which may run while the assignment is stopped.
func (t *tx) pauseAfterRestore(r *activeRollout) {
	stop := stopRow{State: api.RolloutPaused, Reason: restoreReason}
	if a := t.machine.index.stoppableAssignment(&r.row); a != nil && a.row.Stop != nil {
		stop = *a.row.Stop
	}
	t.stopRollout(r, stop)
}

func pausedByRestore(s api.RolloutState, kind api.Kind) bool {
	return s == api.RolloutRunning && kind.ChangesMachine()
}

// PausedByRestore returns the IDs of the rollouts that a restore of this state would pause.
func (m *Machine) PausedByRestore() (ids []string) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, a := range m.index.active {
		if pausedByRestore(a.state, a.row.Kind) {
			ids = append(ids, a.row.ID)
		}
	}
	return ids
}

func (e RecordRestore) adoptCA(t *tx) {
	var c Cluster
	if len(e.Authorities) == 0 || !t.get(keyCluster, &c) {
		return
	}
	c.Authorities = e.Authorities
	c.SealedCAKey = e.SealedCAKey
	c.SealedNextCAKey = nil
	c.CAStage = api.CASteady
	c.CAVersion = t.index
	c.CASince = t.now
	if len(parseCertificates(e.Authorities)) > 1 {
		c.CAStage = api.CAReissue
	}
	t.putCluster(c)
}

// lastRestore returns the cluster's last restore from a backup. It returns the zero Restore if there was none.
func lastRestore(get func(key []byte, v any) bool) (r Restore) {
	if !get(keyRestore, &r) {
		return Restore{}
	}
	if e, ok := loadEvent(get, restoreEvent.key()); ok && e.ResolvedAt.IsZero() {
		r.Event = e.ID
	}
	return r
}

func (t *tx) lastRestore() Restore { return lastRestore(t.get) }

// LastRestore returns the last restore of the cluster, or the zero Restore.
func (m *Machine) LastRestore() Restore { return lastRestore(m.read) }

// holdAfterRestore marks the desired version d as not due if d would replace an installed version because of a
// decision from before a restore. Operators may have reversed that decision after the backup. The hold ends when an
// operator resolves the restore's event. The caller holds m.mu.
func (m *Machine) holdAfterRestore(d *api.Desired) {
	if !d.Due || d.Installed == "" || (d.Installed == d.Version && !d.Undo) {
		return
	}
	if r := lastRestore(m.readLocked); r.Event != 0 && (d.Undo || d.Since.Before(r.At)) {
		d.Due = false
		d.Reason = restoreReason + ", and the event of that is not resolved"
	}
}

// addSignedArtifacts adds the artifact versions that a signed targets file lists but the state lacks. After a
// restore, these are the versions that were published after the backup.
func (t *tx) addSignedArtifacts(file []byte) {
	versions := SignedVersions(file)
	slices.SortFunc(versions, func(a, b api.TargetCustom) int {
		return slices.Compare([]string{a.Name, a.Version}, []string{b.Name, b.Version})
	})
	for _, v := range versions {
		key := artifactKey(v.Name, v.Version)
		if t.get(key, &api.Artifact{}) || t.isWithdrawn(v.Name, v.Version) {
			continue
		}
		if a, _, err := SignedArtifact(file, v.Name, v.Version); err == nil && (PublishArtifact{Artifact: a}).validate() == nil {
			a.PublishedAt = t.now
			t.put(key, a)
		}
	}
}

// isTheftLostInRestore reports whether e reports a stolen node that a restore has already removed. The theft must
// still be recorded, because the restore has brought back the keys that the thief has.
func (t *tx) isTheftLostInRestore(e RemoveNode) bool {
	var known theftRow // an earlier theft may be recorded under the same ID, because node IDs can be reused
	t.get(idKey(keyTheft, e.ID), &known)
	restore := t.lastRestore()
	return e.Stolen && checkID("node", e.ID) == nil && restore.Event != 0 && known.RemovedAt.Before(restore.At)
}
