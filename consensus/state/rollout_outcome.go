package state

import (
	"slices"
	"time"

	"redflag/api"
)

// Outcome describes a finished command for metrics.
type Outcome struct {
	Kind              api.Kind
	Artifact, Version string
	Region            string
	State             api.State
	Class             api.ErrorClass // a class that this version knows, or "other"; empty without a failure
	// Took is the time from the first lease to the end, zero if the command was
	// never leased.
	Took     time.Duration
	Transfer api.Transfer
}

func (t *tx) outcomeOf(c *command, row *executionRow) Outcome {
	o := Outcome{
		Kind: c.rollout.Kind, Artifact: c.rollout.Artifact, Version: c.rollout.Version,
		Region: c.region, State: row.State, Transfer: countedTransfer(row),
	}
	if row.Failure != nil && row.State.Failed() {
		o.Class = row.Failure.Class
		if !slices.Contains(api.ErrorClasses, o.Class) {
			o.Class = api.MetricOther
		}
	}
	began := row.LeasedAt
	if len(row.Earlier) > 0 {
		began = row.Earlier[0].LeasedAt
	}
	if !began.IsZero() {
		o.Took = row.EndedAt.Sub(began)
	}
	return o
}
