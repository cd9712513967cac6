package state

import (
	"encoding/binary"
	"hash/fnv"
	"slices"
	"strings"
	"time"

	"redflag/api"
)

// Limits of what is stored of a failure, in bytes. Longer texts are truncated.
const (
	maxFailureMessage = 4 << 10
	maxFailureClass   = 64
	maxEarlierMessage = 256 // below levelLongReasons
	maxCancelRefused  = 256
)

// maxTransfer limits each count of a report, in bytes. The sums over a rollout do
// not overflow even if a million agents report this value (8 TiB).
const maxTransfer = 1 << 43

// Reports carries reports of agents, one record per report, in order.
type Reports struct {
	Agents []AgentReports `cbor:"1,keyasint"`
}

// AgentReports holds the reports of one agent. Its certificate has proved the id.
type AgentReports struct {
	AgentID string       `cbor:"1,keyasint"`
	Reports []api.Report `cbor:"2,keyasint"`
	// Known names the parts of the inventory in the first report that the state already has,
	// see Machine.Abbreviate. It needs levelShared.
	Known *KnownParts `cbor:"3,keyasint,omitempty"`
	// Earlier says that the agent does not announce its changes. It needs LevelStops.
	Earlier bool `cbor:"4,keyasint,omitempty"`
}

func (Reports) entryType() EntryType { return TypeReports }

func (e Reports) apply(t *tx) []*api.Error {
	var errs []*api.Error
	for _, a := range e.Agents {
		for i := range a.Reports {
			known := a.Known
			if i > 0 {
				known = nil
			}
			if a.Earlier && t.uses(LevelStops) && t.takeBack(a.AgentID, &a.Reports[i]) {
				errs = append(errs, nil)
				continue
			}
			errs = append(errs, t.report(a.AgentID, &a.Reports[i], known))
		}
		t.leaveOtherReleases(a.AgentID)
	}
	return errs
}

// report applies a report to its command. The rank of a command's state never
// falls, and the first terminal state is final. A report that was applied before,
// or that brings nothing new, is accepted without an effect.
func (t *tx) report(agentID string, r *api.Report, known *KnownParts) *api.Error {
	if err := checkReport(r); err != nil {
		return err
	}
	if r.CommandID == "" && r.Inventory != nil && t.uses(levelScans) {
		return t.scheduledScan(agentID, r, known)
	}
	c, err := t.command(agentID, r.CommandID)
	if err != nil {
		return err
	}
	have := c.state()
	refuses := r.CancelRefused != "" && c.active != nil && c.active.cancelRequested(c.ordinal)
	same := have == r.State && !refuses // otherwise an agent could refuse again and again, and its row would grow
	if c.row != nil && (c.reported(r.ID) || same) {
		return nil
	}
	switch {
	case t.isLate(c, r):
		return t.lateReport(c, r, known)
	case c.row == nil || have == api.StatePending:
		return api.Errorf(api.CodeConflict, "command %s is %s: it was never leased", r.CommandID, have)
	case have.Terminal():
		return api.Errorf(api.CodeConflict, "command %s is already %s", r.CommandID, have)
	case !t.now.Before(c.row.Deadline):
		return api.Errorf(api.CodeConflict, "the deadline of command %s has passed", r.CommandID)
	case r.State == api.StateCancelled && !c.active.cancelRequested(c.ordinal):
		return api.Errorf(api.CodeConflict, "command %s was not to be cancelled", r.CommandID)
	}
	if err := t.checkKnown(known); err != nil {
		return err
	}
	row := t.withReport(c, r)
	t.putLog(c, r)
	t.putScan(agentID, r, known)
	if row.State == api.StateCancelled && row.ReplacedBy != "" {
		t.endForNewer(c, row)
		return nil
	}
	if row.State == api.StateCancelled && row.Unselected {
		t.vacate(c, row)
		return nil
	}
	t.putExecution(c, t.withRetry(c, row, r))
	if succeeded(row.State) && !c.rollout.Stops {
		t.freeTurns(c)
	}
	return nil
}

// putLog stores the execution log, truncated to its limits, and opens the event that it calls for.
func (t *tx) putLog(c *command, r *api.Report) {
	if r.Log == nil || !r.State.Terminal() {
		return
	}
	log := r.Log.Trim(r.State == api.StateSucceeded)
	if !t.uses(levelPatches) {
		log.Patches = nil
	}
	if log.Patches != nil && !t.uses(LevelStops) {
		known := *log.Patches
		known.Tried, known.Saves, known.Unsaved, log.Patches = nil, false, nil, &known
	}
	if log.Patches != nil && !t.uses(LevelBlocks) {
		known := *log.Patches
		known.Versions = nil
		known.Unhealthy = ""
		known.Unchanged = false
		known.Skipped = false
		known.Upgrade = nil
		log.Patches = &known
	}
	if !t.uses(levelEndedServices) {
		log.EndedServices = nil
	}
	t.put(logKey(c.rollout.ID, c.ordinal, c.try), log)
	t.noteEndedServices(c.ordinal, log.EndedServices)
}

// withRetry returns the row for the next try if row has failed and the plan retries
// it; otherwise it returns row.
func (t *tx) withRetry(c *command, row executionRow, r *api.Report) executionRow {
	if row.State != api.StateFailed || row.Failure == nil || !c.rollout.closedAt().IsZero() || !row.CancelAt.IsZero() {
		return row
	}
	rule, ok := c.rollout.Plan.Retries[row.Failure.Class]
	tries := row.try() - row.givenBack()
	if !ok || tries >= rule.Tries {
		return row
	}
	wait := backoff(rule, tries, r.CommandID, t.index)
	if !t.now.Add(wait).Before(c.rollout.ExpiresAt) && !c.rollout.Renews {
		return row
	}
	failure := *row.Failure
	if !t.uses(levelLongReasons) {
		failure.Message = truncate(failure.Message, maxEarlierMessage)
	}
	next := t.nextTry(c, &row, tryRow{Report: r.ID, Failure: &failure})
	next.NotBefore = t.now.Add(wait)
	return next
}

// nextTry returns the row for the try after row. ended says why row has ended.
func (t *tx) nextTry(c *command, row *executionRow, ended tryRow) executionRow {
	ended.Created, ended.LeasedAt, ended.StartedAt, ended.EndedAt = c.rollout.CreatedAt, row.LeasedAt, row.StartedAt, t.now
	ended.Attempt = row.Attempt
	if n := len(row.Earlier); n > 0 {
		ended.Created = row.Earlier[n-1].EndedAt
	}
	next := executionRow{State: api.StatePending, Try: row.try() + 1, Transfer: row.Transfer, Earlier: append(slices.Clip(row.Earlier), ended)}
	if t.uses(LevelEvidence) {
		next.Evidence, next.Site = row.Evidence.afterFailure(ended.Failure), row.Site
	}
	if next.triedBefore() && !c.rollout.Stops {
		next.Groups = row.Groups
	}
	return next
}

// backoff returns the delay before the next try. It varies between commands but is
// the same on every node, because it is derived from the command id and the log
// index.
func backoff(rule api.RetryRule, try int, commandID string, index uint64) time.Duration {
	ceiling := rule.Limit
	if shift := try - 1; shift < 30 && rule.Base <= rule.Limit>>shift {
		ceiling = rule.Base << shift
	}
	h := fnv.New64a()
	_, _ = h.Write(binary.BigEndian.AppendUint64([]byte(commandID), index))
	half := time.Duration(ceiling) / 2
	return half + time.Duration(h.Sum64()%uint64(half+1))
}

func checkReport(r *api.Report) *api.Error {
	if err := checkID("report id", r.ID); err != nil {
		return refusal(err)
	}
	if r.State.Rank() < api.StateRunning.Rank() || r.State == api.StateTimedOut {
		return api.Errorf(api.CodeInvalid, "state %.64q is not one that an agent reports", string(r.State))
	}
	return checkTransfer(r)
}

func checkTransfer(r *api.Report) *api.Error {
	x := r.Transfer
	if x == nil {
		return nil
	}
	for _, n := range []int64{x.FromPeers, x.FromNodes, x.ToPeers, x.Total, x.Done, x.FromOtherRegions} {
		if n < 0 || n > maxTransfer {
			return api.Errorf(api.CodeInvalid, "report %s counts %d bytes, which is out of range", r.ID, n)
		}
	}
	return nil
}

// withReport returns the row of a command with the report r applied.
func (t *tx) withReport(c *command, r *api.Report) executionRow {
	row := *c.row
	t.seen(&row)
	if r.CancelRefused != "" {
		row.CancelRefused = truncate(r.CancelRefused, maxCancelRefused)
	}
	row.State = r.State
	if r.State == api.StateSucceeded && r.Log.KeptBack() && c.rollout.Kind != api.KindRehearsePatches && t.uses(levelPatches) {
		row.State = api.StateKeptBack
	}
	t.noteProof(c, &row, r.Log)
	if row.Waited && r.State == api.StateFailed && r.Failure != nil && r.Failure.Class == api.ErrorDeadline {
		row.State = api.StateTimedOut
	}
	row.Reports = append(slices.Clip(row.Reports), r.ID)
	if r.State == api.StateRunning && row.StartedAt.IsZero() {
		row.StartedAt = t.now
	}
	if r.State.Terminal() {
		row.EndedAt = t.now
	}
	if r.Transfer != nil {
		row.Transfer = t.keptTransfer(*r.Transfer)
	}
	if r.Failure != nil {
		row.Failure = &api.Failure{
			Class:   api.ErrorClass(truncate(string(r.Failure.Class), maxFailureClass)),
			Message: truncate(r.Failure.Message, maxFailureMessage),
		}
	}
	return row
}

// keptTransfer returns a reported transfer as all nodes keep it.
func (t *tx) keptTransfer(x api.Transfer) *api.Transfer {
	const maxFiles = 1 << 20
	for _, n := range x.NoDelta.All() {
		if *n = min(max(*n, 0), maxFiles); !t.uses(levelTotals) {
			*n = 0
		}
	}
	if !t.uses(levelCompressor) {
		x.NoDelta.Compressor = 0
	}
	return &x
}

// truncate truncates s to limit bytes and removes invalid UTF-8, such as a partial
// character.
func truncate(s string, limit int) string {
	if len(s) > limit {
		s = s[:limit]
	}
	return strings.ToValidUTF8(s, "")
}
