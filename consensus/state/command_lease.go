package state

import (
	"slices"
	"time"

	"redflag/api"
)

// maxLease limits the duration of a lease. If the response to an agent is lost, that is only noticed when the lease
// ends.
const maxLease = 24 * time.Hour

// Lease leases commands to their agent, one record per command. A command that is
// already leased may be leased again, because the response may have been lost.
// Commands are refused if they are running or finished, wait for their wave or
// their retry, or are to be cancelled.
type Lease struct {
	AgentID    string        `cbor:"1,keyasint"`
	CommandIDs []string      `cbor:"2,keyasint"`
	NodeID     string        `cbor:"3,keyasint"` // the node that answers the agent's poll
	Duration   time.Duration `cbor:"4,keyasint"` // up to 24 h
	// Announces means that the agent sends an AnnounceChange before it changes its machine.
	Announces bool `cbor:"5,keyasint,omitempty"`
	// Site is the agent's site, for rollouts with a concurrency limit. An agent that does not announce its changes takes
	// its turn when it gets the lease.
	Site string `cbor:"6,keyasint,omitempty"`
	// Early lists the commands that are sent before their window, so that their timeouts do not run yet. It counts only in
	// rollouts with api.Plan.DownloadEarly.
	Early []string `cbor:"7,keyasint,omitempty"`
	// SiteSize and Voter are those of Site.
	SiteSize int  `cbor:"8,keyasint,omitempty"`
	Voter    bool `cbor:"9,keyasint,omitempty"`
}

func (e Lease) level() int { return e.site().level() }

func (e Lease) site() *Site { return &Site{Name: e.Site, Size: e.SiteSize, Voter: e.Voter} }

func (Lease) entryType() EntryType { return TypeLease }

func (e Lease) apply(t *tx) []*api.Error {
	errs := make([]*api.Error, len(e.CommandIDs))
	for i, id := range e.CommandIDs {
		errs[i] = e.lease(t, id)
	}
	return errs
}

func (e Lease) lease(t *tx, commandID string) *api.Error {
	if e.Duration <= 0 || e.Duration > maxLease {
		return api.Errorf(api.CodeInvalid, "a lease of %s is out of range", e.Duration)
	}
	if err := checkID("node", e.NodeID); err != nil {
		return toAPIError(err)
	}
	c, err := t.loadCommand(e.AgentID, commandID)
	if err != nil {
		return err
	}
	if from := c.state(); from != api.StatePending && from != api.StateLeased {
		return api.Errorf(api.CodeConflict, "command %s is %s", commandID, from)
	}
	row := executionRow{}
	if c.row != nil {
		row = *c.row
	}
	machine := t.candidateOf(c).withSendTimes(t.now, &row)
	if !e.Announces {
		machine.site = e.site()
	}
	if why := t.machine.index.verdict(machine); why.Code != "" {
		return errMustWait(commandID, why)
	}
	if !e.Announces {
		t.takeTurn(c, &row, machine.site)
	}
	row.State = api.StateLeased
	row.Attempt++
	row.Evidence.Announces = e.Announces
	t.noteAgentSeen(&row)
	row.LeasedBy = e.NodeID
	row.LeasedAt = t.now
	row.LeaseUntil = t.now.Add(e.Duration)
	plan := &c.rollout.Plan
	if plan.DownloadEarly && row.Waited { // the agent has not received an early lease, so this one sets the deadline
		row.Waited = false
		row.Deadline = time.Time{}
	}
	if row.Deadline.IsZero() {
		row.Deadline = t.now.Add(plan.CommandTimeout())
	}
	if e.Announces && (plan.FetchAhead || plan.DownloadEarly && slices.Contains(e.Early, commandID)) {
		row.suspendTimeout(&c.rollout)
	}
	t.putExecution(c, row)
	return nil
}
