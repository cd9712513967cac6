package api

import "strings"

// pauseCause returns the Cause of a paused rollout. Nodes up to 1.0.0 state it only in the Reason.
func (r *Rollout) pauseCause() RolloutCause {
	switch {
	case r.Cause != "":
		return r.Cause
	case strings.HasPrefix(r.Reason, "replaced by "):
		return RolloutReplaced
	case strings.HasPrefix(r.Reason, "the cluster was restored"):
		return RolloutRestored
	}
	return RolloutByOperator
}
