package state

import (
	"encoding/binary"
	"hash/fnv"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/internal/wire/failures"
)

// The maximum stored lengths of the texts of a failure, in bytes. Longer texts are truncated.
const (
	maxFailureMessage = 4 << 10
	maxFailureClass   = 64
	maxCancelRefused  = 256
)

// maxTransfer limits each byte count in a report (8 TiB). The sums over a rollout do not overflow even if a million
// agents report this value.
const maxTransfer = 1 << 43

// Reports carries reports of agents, one record per report, in order.
type Reports struct {
	Agents []AgentReports `cbor:"1,keyasint"`
}

// AgentReports holds the reports of one agent. The node has verified the agent's ID by its certificate.
type AgentReports struct {
	AgentID string       `cbor:"1,keyasint"`
	Reports []api.Report `cbor:"2,keyasint"`
	// Known refers to the parts of the first report's inventory that the state already has; see
	// Machine.AbbreviateReports.
	Known *KnownParts `cbor:"3,keyasint,omitempty"`
	// Earlier means that the agent does not announce its changes; see retryAfterDowngrade.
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
			if a.Earlier && t.retryAfterDowngrade(a.AgentID, &a.Reports[i]) {
				errs = append(errs, nil)
				continue
			}
			errs = append(errs, t.applyReport(a.AgentID, &a.Reports[i], known))
		}
		t.cancelSetsForOtherReleases(a.AgentID)
	}
	return errs
}

// applyReport applies an agent's report to its command. A command's state only moves forward, and the first terminal
// state is final. A repeated report, or one without news, is accepted and has no effect.
func (t *tx) applyReport(agentID string, r *api.Report, known *KnownParts) *api.Error {
	if err := checkReport(r); err != nil {
		return err
	}
	if r.CommandID == "" && r.Inventory != nil {
		return t.applyScheduledScan(agentID, r, known)
	}
	c, err := t.loadCommand(agentID, r.CommandID)
	if err != nil {
		return err
	}
	have := c.state()
	refuses := r.CancelRefused != "" && c.active != nil && c.active.cancelRequested(c.ordinal)
	// A refusal to cancel is new only the first time. Otherwise each repeated refusal would make the row grow.
	same := have == r.State && !refuses
	if c.row != nil && (c.hasReport(r.ID) || same) {
		return nil
	}
	switch {
	case t.isLateResult(c, r):
		return t.applyLateReport(c, r, known)
	case c.row == nil || have == api.StatePending:
		return api.Errorf(api.CodeConflict, "command %s is %s: it was never leased", r.CommandID, have)
	case have.Terminal():
		return api.Errorf(api.CodeConflict, "command %s is already %s", r.CommandID, have)
	case !t.now.Before(c.row.Deadline):
		return api.Errorf(api.CodeConflict, "the deadline of command %s has passed", r.CommandID)
	case r.State == api.StateCancelled && !c.active.cancelRequested(c.ordinal):
		return api.Errorf(api.CodeConflict, "command %s was not to be cancelled", r.CommandID)
	}
	if err := t.checkKnownParts(known); err != nil {
		return err
	}
	row := t.withReport(c, r)
	t.putLog(c, r)
	t.putScan(agentID, r, known)
	if row.State == api.StateCancelled && row.ReplacedBy != "" {
		t.cancelReplacedCommand(c, row)
		return nil
	}
	if row.State == api.StateCancelled && row.Unselected {
		t.cancelUnneeded(c, row)
		return nil
	}
	t.putExecution(c, t.withRetry(c, row, r))
	return nil
}

// putLog stores the execution log of a command's final report, truncated to the size limits. If the log names services
// that stopped running because of a reboot, putLog also opens an event (an alert) about those services.
func (t *tx) putLog(c *command, r *api.Report) {
	if r.Log == nil || !r.State.Terminal() {
		return
	}
	log := r.Log.Trim(r.State == api.StateSucceeded)
	t.put(logKey(c.rollout.ID, c.ordinal, c.try), log)
	t.noteEndedServices(c.ordinal, log.EndedServices)
}

// withRetry returns the row for the next try if the command has failed and the plan allows a retry. Otherwise it
// returns row unchanged.
func (t *tx) withRetry(c *command, row executionRow, r *api.Report) executionRow {
	if row.State != api.StateFailed || row.Failure == nil || !c.rollout.closedAt().IsZero() || !row.CancelAt.IsZero() {
		return row
	}
	rule, ok := c.rollout.Plan.Retries[row.Failure.Class]
	tries := row.try() - row.countGivenBack()
	if !ok || tries >= rule.Tries {
		return row
	}
	wait := backoff(rule, tries, r.CommandID, t.index)
	if !t.now.Add(wait).Before(c.rollout.ExpiresAt) && !c.rollout.Renews {
		return row
	}
	next := t.nextTryRow(c, &row, tryRow{Report: r.ID, Failure: row.Failure})
	next.NotBefore = t.now.Add(wait)
	return next
}

// nextTryRow returns the row for a new try of a command. The try that row describes is moved to the list of earlier
// tries. The parameter ended says how that try ended.
func (t *tx) nextTryRow(c *command, row *executionRow, ended tryRow) executionRow {
	ended.Created = c.rollout.CreatedAt
	ended.LeasedAt = row.LeasedAt
	ended.StartedAt = row.StartedAt
	ended.EndedAt = t.now
	ended.Attempt = row.Attempt
	if n := len(row.Earlier); n > 0 {
		ended.Created = row.Earlier[n-1].EndedAt
	}
	next := executionRow{State: api.StatePending, Try: row.try() + 1, Transfer: row.Transfer, Earlier: append(slices.Clip(row.Earlier), ended)}
	next.Evidence = row.Evidence.forNextTry(ended.Failure)
	next.Site = row.Site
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
		return toAPIError(err)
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
	t.noteAgentSeen(&row)
	if r.CancelRefused != "" {
		row.CancelRefused = truncate(r.CancelRefused, maxCancelRefused)
	}
	row.State = r.State
	if r.State == api.StateSucceeded && r.Log.KeptBack() && c.rollout.Kind != api.KindRehearsePatches {
		row.State = api.StateKeptBack
	}
	t.noteProof(c, &row, r.Log)
	if t.hasNewRules() && c.rollout.Kind == api.KindReboot && r.State == api.StateFailed && failures.StaysUp(r.Failure) {
		row.keepBackReboot()
	}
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
		row.Transfer = sanitizeTransfer(*r.Transfer)
	}
	if r.Failure != nil {
		row.Failure = &api.Failure{
			Class:   api.ErrorClass(truncate(string(r.Failure.Class), maxFailureClass)),
			Message: truncate(r.Failure.Message, maxFailureMessage),
		}
	}
	return row
}

// keepBackReboot records that a machine has decided against a reboot. The machine has neither failed nor proved anything,
// so another one takes its place in the wave and its turn.
func (x *executionRow) keepBackReboot() {
	x.State = api.StateKeptBack
	x.Evidence.Untried = true
	x.Evidence.Unchanged = true
	x.Groups = nil
}

// sanitizeTransfer returns an agent's transfer statistics in the form in which they are stored. It clamps the file
// counts.
func sanitizeTransfer(x api.Transfer) *api.Transfer {
	const maxFiles = 1 << 20
	for _, n := range x.NoDelta.All() {
		*n = min(max(*n, 0), maxFiles)
	}
	return &x
}

// truncate cuts s to limit bytes and removes invalid UTF-8, such as a partial character. The results are stored and
// must never change, so truncate does not depend on the project's package text.
func truncate(s string, limit int) string {
	if len(s) > limit {
		s = s[:limit]
	}
	return strings.ToValidUTF8(s, "")
}
