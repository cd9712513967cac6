package state

import (
	"time"

	"redflag/api"
)

// maxProblem is the largest length of the reason for a failed soak, in bytes.
const maxProblem = 1024

// EndSoak ends the soak of a succeeded command. With a Problem the agent counts as failed in its wave.
// Without one it counts as succeeded, if it has been online for as long as the plan requires.
type EndSoak struct {
	AgentID   string `cbor:"1,keyasint"`
	CommandID string `cbor:"2,keyasint"`
	Problem   string `cbor:"3,keyasint,omitempty"`
}

func (EndSoak) entryType() EntryType { return TypeEndSoak }

func (e EndSoak) apply(t *tx) []*api.Error { return single(e.end(t)) }

func (e EndSoak) end(t *tx) *api.Error {
	c, err := t.command(e.AgentID, e.CommandID)
	if err != nil {
		return err
	}
	if c.active == nil || c.superseded() || !c.active.soaking.Contains(c.ordinal) {
		return api.Errorf(api.CodeConflict, "command %s is not in a soak", e.CommandID)
	}
	row := *c.row
	t.seen(&row)
	switch v := &row.Evidence; {
	case e.Problem != "":
		v.Concern, v.Since, v.Problem = api.ConcernUnwell, t.now, truncate(e.Problem, maxProblem)
	case !t.now.Before(v.SoakUntil):
		v.SoakUntil = time.Time{}
	}
	t.putEvidence(c, row)
	return nil
}
