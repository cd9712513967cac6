package state

import "regexp"

// datedSet matches the name that a policy gives to a patch set and its rollout: a date, followed by the policy's
// name.
var datedSet = regexp.MustCompile(`^\d{4}-\d\d-\d\d-([A-Za-z0-9][A-Za-z0-9-]*)$`)

// approvingPolicy returns the policy that approved a patch set, or "" if a person did. Sets that RedFlag 1.0.0 created
// do not record their policy, so the policy is inferred from the names of the set and its rollout. s may be nil.
func (s *patchSet) approvingPolicy(rolloutID, name string) string {
	if s != nil && s.row.KnowsBlocks {
		return s.row.Policy
	}
	if parts := datedSet.FindStringSubmatch(name); parts != nil && rolloutID == name {
		return parts[1]
	}
	return ""
}

// replacedWave ends the reason with which 0.4.0 paused a rollout after a newer version had replaced all commands of its wave.
const replacedWave = " on all agents of its wave; to resume would skip that wave"

// endedBeforeStops reports whether a rollout had finished before its cluster reached levelStops. The migration leaves
// such a rollout as it is, so it is read, and takes late reports, as it did then.
func (r *rolloutRow) endedBeforeStops() bool { return !r.Stops }
