package replica

import (
	"context"
	"time"

	"redflag/internal/backoff"
)

const (
	// A survey pauses for surveyRest times the duration of its read, within these bounds.
	surveyRest     = 100
	minSurveyPause = time.Second
	maxSurveyPause = 5 * time.Minute
	// idleSurveyPause is the shortest pause while the state stays the same.
	idleSurveyPause = 15 * time.Second
)

// Survey calls read and then act, repeatedly until ctx ends. read may go through the whole
// fleet: the pauses limit it to 1% of a core, so changes are noticed within a second in small fleets,
// and within minutes in large fleets. What changes only with time can wait for idleSurveyPause.
func (rp *Replica) Survey(ctx context.Context, read, act func()) {
	var before time.Duration
	var began time.Time
	var applied uint64
	for pause := minSurveyPause; backoff.Sleep(ctx, pause); {
		if rp.behind() || (rp.State().Applied() == applied && time.Since(began) < idleSurveyPause) {
			continue
		}
		began, applied = time.Now(), rp.State().Applied()
		read()
		took := time.Since(began)
		act()
		// One slow reading says more about the machine's load than about the fleet.
		pause, before = min(max(minSurveyPause, surveyRest*min(took, before)), maxSurveyPause), took
	}
}
