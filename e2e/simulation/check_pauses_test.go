package simulation

import (
	"maps"
	"slices"
	"time"
)

// checkPauses requires that a paused policy creates no rollout, and fails no run. To all other checks a pause is no
// stop, so they require that its rollouts go on, and that no version is blocked.
func (j *judge) checkPauses() {
	for _, o := range j.orders {
		if o.policy == "" {
			continue
		}
		paused := j.policies[o.policy].paused
		if paused.Has(o.at) && paused.Has(o.at.Add(-time.Second)) { // a pause can follow a run in the same instant
			j.breach(rulePaused, "%s was created while its policy was paused", o.id)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(j.policies)) {
		if at := j.policies[name].failedPaused; !at.IsZero() {
			j.breach(rulePaused, "the pause of %s has failed a run at %s", name, at.UTC().Format(time.DateTime))
		}
	}
}
