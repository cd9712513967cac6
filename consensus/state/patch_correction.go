package state

import (
	"cmp"
	"slices"
	"strings"

	"redflag/api"
)

// A correction is a patch set that leaves out the faulty package of a bad set. An operator may approve it before or
// after rolling back the bad set. A correction that is approved afterwards names the rollback's block as one that it
// overrides. This file recognises corrections that were approved before.

// rollbackFacts records what was known about a patch set before it was rolled back.
type rollbackFacts struct {
	Stopped  uint64               `cbor:"1,keyasint,omitempty"` // log index of the set's first block; 0 if it had none
	Suspects []api.PackageVersion `cbor:"2,keyasint,omitempty"` // the suspect versions of an earlier halt; if empty, all versions are suspect
}

// firstBlockIndex returns the log index at which package versions of the assigned patch set were first blocked, or 0 if
// the set has no block.
func (x *index) firstBlockIndex(a *assignment) uint64 {
	for _, b := range x.blocks {
		if b.Decided != a.row.Index {
			continue
		}
		if b.Rollback != nil {
			return cmp.Or(b.Rollback.Stopped, b.Index)
		}
		return b.Index
	}
	return 0
}

// isCorrection reports whether s was approved as a fix for a bad patch set, whose rollback caused block b. A fix leaves
// out a package that is suspected of causing the failures.
func (s *patchSet) isCorrection(b *block) bool {
	return b.Rollback != nil && (s.excludesSuspect(b) || s.wasApprovedAfterStop(b))
}

// excludesSuspect reports whether s explicitly excludes a suspect package of the bad patch set that caused block b. In
// addition, s must have been published between the bad set's rollout and its rollback. If no halt has identified
// suspects, all versions in the block are suspect.
func (s *patchSet) excludesSuspect(b *block) bool {
	suspects := b.Rollback.Suspects
	if len(suspects) == 0 {
		suspects = b.Versions
	} else if s.hasAllVersions(suspects) {
		return false
	}
	between := s.row.Published > b.Decided && s.row.Published < b.Index
	return between && slices.ContainsFunc(suspects, func(v api.PackageVersion) bool { return slices.Contains(s.row.Excepted, v.Name) })
}

// wasApprovedAfterStop reports whether s was approved in response to the stop of a bad patch set, and leaves out at
// least one suspect package version. b is the block that the later rollback of the bad set caused.
func (s *patchSet) wasApprovedAfterStop(b *block) bool {
	suspects := b.Rollback.Suspects
	if len(suspects) == 0 {
		suspects = b.Versions
	}
	afterStop := b.Rollback.Stopped != 0 && s.row.Published > b.Rollback.Stopped
	if !afterStop || s.hasAllVersions(suspects) {
		return false
	}
	if !slices.ContainsFunc(suspects, s.has) {
		return s.row.Published < b.Index
	}
	return slices.ContainsFunc(s.row.Passes, func(id string) bool { return strings.HasPrefix(id, b.Rollout+"@") })
}
