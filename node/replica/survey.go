package replica

import (
	"context"
	"time"

	"redflag/internal/base/backoff"
)

const (
	// A survey pauses for surveyRest times the duration of its read, within these bounds.
	surveyRest     = 100
	minSurveyPause = time.Second
	maxSurveyPause = 5 * time.Minute
	// IdleSurveyPause is the pause of a survey that waits for something that no signal reports.
	IdleSurveyPause = 15 * time.Second
)

// Survey calls read and then act at the start, and after each change of the state or of what the other signals report,
// until ctx ends. read may go through the whole fleet: the pauses limit it to 1% of a core, so changes are noticed within
// a second in small fleets, and within minutes in large fleets. act asks for a round for what changes only with time.
func (rp *Replica) Survey(ctx context.Context, read func(), act func(*backoff.Round), others ...*backoff.Signal) {
	var before time.Duration
	for round := range backoff.Rounds(ctx, minSurveyPause, append(others, rp.Cluster.Changes())...) {
		if rp.behind() {
			round.Again()
			continue
		}
		began := time.Now()
		read()
		took := time.Since(began)
		act(round)
		// One slow reading says more about the machine's load than about the fleet.
		if extra := min(surveyRest*min(took, before), maxSurveyPause) - minSurveyPause; extra > 0 {
			backoff.Sleep(ctx, extra)
		}
		before = took
	}
}
