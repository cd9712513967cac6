package state

import (
	"cmp"
	"slices"
	"strings"

	"redflag/api"
)

// A correction is a patch set that leaves out the culprit of a bad one. An operator may approve it before or after the
// rollback of the bad set. Afterwards it passes the rollback's block by its signature. This file knows the earlier ones.

// rollbackFacts is what the block of a rollback knows of the time before.
type rollbackFacts struct {
	Stopped  uint64               `cbor:"1,keyasint,omitempty"` // log index of the set's first block; 0 if it had none
	Suspects []api.PackageVersion `cbor:"2,keyasint,omitempty"` // those of a halt; otherwise all versions are suspect
}

// firstStop returns the log index since which versions of an assignment have been blocked, or 0.
func (x *index) firstStop(a *assignment) uint64 {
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

// isCorrection reports whether the approver of a set has taken a package for the culprit before a rollback began a block.
func (s *patchSet) isCorrection(b *block) bool {
	return b.Rollback != nil && (s.exceptsFrom(b) || s.answersStop(b))
}

// exceptsFrom reports whether a person has excluded a package of a block, between its rollout and its rollback. If a
// halt has named suspects, that must be one of them.
func (s *patchSet) exceptsFrom(b *block) bool {
	suspects := b.Rollback.Suspects
	if len(suspects) == 0 {
		suspects = b.Versions
	} else if s.hasAll(suspects) {
		return false
	}
	between := s.row.Published > b.Decided && s.row.Published < b.Index
	return between && slices.ContainsFunc(suspects, func(v api.PackageVersion) bool { return slices.Contains(s.row.Excepted, v.Name) })
}

// answersStop reports whether a set was approved in view of the stop before a rollback, and leaves out a suspect.
func (s *patchSet) answersStop(b *block) bool {
	suspects := b.Rollback.Suspects
	if len(suspects) == 0 {
		suspects = b.Versions
	}
	afterStop := b.Rollback.Stopped != 0 && s.row.Published > b.Rollback.Stopped
	if !afterStop || s.hasAll(suspects) {
		return false
	}
	if !slices.ContainsFunc(suspects, s.has) {
		return s.row.Published < b.Index
	}
	return slices.ContainsFunc(s.row.Passes, func(id string) bool { return strings.HasPrefix(id, b.Rollout+"@") })
}
