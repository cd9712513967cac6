package api

import "time"

// PackageVersion names one version of a package.
type PackageVersion struct {
	Name    string `json:"name" cbor:"1,keyasint"`
	Arch    string `json:"arch" cbor:"2,keyasint,omitempty"`
	Version string `json:"version" cbor:"3,keyasint"`
}

// PackageVersion returns the version that the file contains.
func (p *PatchPackage) PackageVersion() PackageVersion {
	return PackageVersion{Name: p.Name, Arch: p.Arch, Version: p.Version}
}

// PatchBlock lists the suspect versions of a patch set that was stopped. Any other set that has one of them waits,
// unless it passes the block. A resume of Rollout ends the block, also after an abort.
type PatchBlock struct {
	// ID names the stop, for PatchSet.Passes. A rollback has another ID, and so has the next stop after a resume.
	ID      string `json:"id"`
	Rollout string `json:"rollout"`
	Set     string `json:"set"` // the version of the patch set
	// Policy is the one that has approved Set; empty for a person.
	Policy string     `json:"policy,omitempty"`
	Cause  BlockCause `json:"cause"`
	Since  time.Time  `json:"since"` // when the block began
	// FirstInstall is when the first machine had finished with Set, if that is known. An earlier exclusion names no culprit.
	FirstInstall time.Time `json:"first_install,omitzero"`
	// Reason says why the rollout has halted, or is the reason that an operator has given for a pause.
	Reason string `json:"reason,omitempty"`
	// Agents lists the first twenty machines that have failed, and Failure says what has happened to the first.
	Agents  []string `json:"agents,omitempty"`
	Failure string   `json:"failure,omitempty"`
	// Versions is sorted by name. It is empty until a node has read Set, and all other sets wait for that long.
	Versions []PackageVersion `json:"versions"`
	// Scope limits the block to some machines; nil for all. Released has the scopes whose operators have ended it.
	Scope    *Selector  `json:"scope,omitempty"`
	Released []Selector `json:"released,omitempty"`
	// Waiting lists the rollouts of other sets that the block keeps from a machine.
	Waiting []string `json:"waiting,omitempty"`
	// Missing means that a scan still lists one of Versions as an update, and Security as a security update.
	// Only the selected machines for which the block holds count, and no version that is excluded on all of them.
	Missing  bool `json:"missing"`
	Security bool `json:"security"`
	// AwaitsFix means that an operator has done all that can be done, and that only a newer version helps.
	AwaitsFix bool `json:"awaits_fix,omitempty"`
	// Advice is the next step, with its command.
	Advice string `json:"advice"`
}

// BlockCause says how a patch set was stopped.
type BlockCause string

// The causes. Later versions may add more.
const (
	BlockHalted     BlockCause = "halted"
	BlockPaused     BlockCause = "paused"
	BlockAborted    BlockCause = "aborted"
	BlockRolledBack BlockCause = "rolled_back"
	BlockWithdrawn  BlockCause = "withdrawn"
)

// Words returns what has happened to the rollout, such as "was paused".
func (c BlockCause) Words() string {
	switch c {
	case BlockHalted:
		return "has halted"
	case BlockRolledBack:
		return "was rolled back"
	default:
		return "was " + string(c)
	}
}
