package waits

import (
	"slices"

	"redflag/api"
	"redflag/internal/base/text"
)

// Limits of NameVersions.
const (
	namedVersions   = 3
	maxVersionsText = 400 // bytes
)

// NameVersions names the first versions of a block. One whose set no node has read has none, and blocks all.
func NameVersions(versions []api.PackageVersion) string {
	if len(versions) == 0 {
		return "all versions"
	}
	var names []string
	for _, v := range versions {
		names = append(names, v.Name+" "+v.Version)
	}
	names = slices.Compact(names)
	return text.Head(text.Some(names, len(names), namedVersions), maxVersionsText)
}

const excludeBad = "redflag patches exclude PACKAGE=VERSION --to all --reason TEXT"

// BlockAdvice returns the next step for the versions that a stopped rollout blocks. It moves on with each step taken:
// from the rollback to leaving out the bad package, and from there to waiting for its fix.
func BlockAdvice(b *api.PatchBlock, canRollBack bool) string {
	resume := "redflag rollout resume " + b.Rollout
	unblock := "; if no package is to blame, unblock all: " + resume
	switch {
	case b.Cause == api.BlockPaused:
		return "if the updates are good, go on with them: " + resume
	case b.Cause == api.BlockHalted:
		return HaltAdvice(b.Rollout, canRollBack)
	case b.AwaitsFix && b.Policy != "":
		return "wait for a newer version, which policy " + b.Policy + " installs unless the whole package is excluded" + unblock
	case b.AwaitsFix:
		return "wait for a newer version, which is not blocked" + unblock
	case b.Policy != "":
		return "exclude the bad version, so that policy " + b.Policy + " goes on with the other updates: " + excludeBad + unblock
	}
	return "exclude the bad version, and approve the other updates again: " + excludeBad + unblock
}

// HaltAdvice returns the next step for a rollout that has halted for failures. It names the resume last, because that
// sends the version to further machines.
func HaltAdvice(rolloutID string, canRollBack bool) string {
	step := "end the rollout: redflag rollout abort "
	if canRollBack {
		step = "undo the update on all machines: redflag rollout rollback "
	}
	return step + rolloutID + "; if the update is not to blame, go on instead: redflag rollout resume " + rolloutID
}

// UnprovedAdvice says what an operator can do about a rollout that has halted for lack of proof. It names neither abort
// nor rollback: nothing has failed, and both would block all versions of a patch set.
func UnprovedAdvice(rolloutID string) string {
	return "try the update on other canaries (test machines), with a new rollout; " +
		"to go on after that, or without a test: redflag rollout resume " + rolloutID
}
