package api

import (
	"slices"
	"strings"
	"time"
)

// Kind is what a command tells an agent to do. Nodes and agents are not upgraded at
// once, so any well-formed kind may be sent: an agent that does not know it reports
// the command as failed with ErrorUnsupported.
type Kind string

// The kinds of command that this version knows.
const (
	KindInstall      Kind = "install"
	KindRollback     Kind = "rollback"
	KindScan         Kind = "scan"
	KindCollectLogs  Kind = "collect_logs"
	KindCollectSpecs Kind = "collect_specs"
	KindUpdateAgent  Kind = "update_agent"
	KindReboot       Kind = "reboot"
	KindRunModule    Kind = "run_module"
	// KindPrefetchImage gets a container image, so that a later pull through the mesh is local.
	// Its artifact is the registry and repository, its version a tag or digest.
	KindPrefetchImage Kind = "prefetch_image"
	// KindPrefetchPatches gets the packages of a patch set and installs nothing, so that the
	// machine needs no network when its maintenance window opens.
	KindPrefetchPatches Kind = "prefetch_patches"
	// KindRehearsePatches asks a machine what it would do with a patch set that is not signed yet.
	// It changes nothing. The command's version is a ProposalVersion, and the answer is in
	// ExecutionLog.Patches.
	KindRehearsePatches Kind = "rehearse_patches"
)

// Kinds lists the known kinds in display order.
var Kinds = []Kind{
	KindInstall, KindRollback, KindScan, KindCollectLogs, KindCollectSpecs,
	KindUpdateAgent, KindReboot, KindRunModule, KindPrefetchImage, KindPrefetchPatches, KindRehearsePatches,
}

// Known reports whether this version understands the kind.
func (k Kind) Known() bool {
	return slices.Contains(Kinds, k)
}

// Valid reports whether k is well-formed: 1 to 32 lower-case letters and '_'.
func (k Kind) Valid() bool {
	return k != "" && len(k) <= 32 && strings.Trim(string(k), "abcdefghijklmnopqrstuvwxyz_") == ""
}

// OnlyReads reports whether the kind only reads from a machine, and so may run at any
// time. An unknown kind may change the machine.
func (k Kind) OnlyReads() bool {
	return k == KindScan || k == KindCollectLogs || k == KindCollectSpecs || k == KindRehearsePatches
}

// ChangesMachine reports whether the kind does more than read from a machine or download to it.
func (k Kind) ChangesMachine() bool {
	return !k.OnlyReads() && k != KindPrefetchImage && k != KindPrefetchPatches
}

// NeedsArtifact reports whether a command of this kind must name an artifact.
func (k Kind) NeedsArtifact() bool {
	return k == KindRollback || !k.NeedsPublished() || k.NeedsVersion()
}

// NeedsVersion reports whether a command of this kind must name an artifact and its
// version.
func (k Kind) NeedsVersion() bool {
	return k == KindInstall || k == KindUpdateAgent || k == KindRunModule || k == KindPrefetchImage || k == KindPrefetchPatches || k == KindRehearsePatches
}

// NeedsPublished reports whether the artifact of such a command must be published. Packages of
// the operating system and images are signed by others, and a patch set is rehearsed before it is signed.
func (k Kind) NeedsPublished() bool {
	return k != KindUpdatePackage && k != KindPrefetchImage && k != KindRehearsePatches
}

// CheckSubject returns a CodeInvalid error if a command of this kind cannot have
// this artifact and version.
func (k Kind) CheckSubject(artifact, version string) error {
	if k == KindUpdatePackage {
		if !ValidPackage(artifact) {
			return Errorf(CodeInvalid, "%.130q is not the name of a package", artifact).WithHint("write it as apt or dnf list it, such as openssl")
		}
		if version != "" && !ValidPackageVersion(version) {
			return Errorf(CodeInvalid, "%.130q is not a version of a package", version).WithHint("write it as apt or dnf list it, such as 3.0.15-1~deb12u1, or leave it out")
		}
		return nil
	}
	if k == KindPrefetchImage {
		_, err := ImageManifest(artifact, version)
		return err
	}
	if k == KindRehearsePatches {
		if artifact != ProposalArtifact {
			return Errorf(CodeInvalid, "only a %s of a patch set can have a dry run", ProposalArtifact)
		}
		_, err := ParseProposal(version)
		return err
	}
	if artifact != "" || k.NeedsArtifact() {
		if err := CheckID("artifact", artifact); err != nil {
			return err
		}
	}
	if version != "" || k.NeedsVersion() {
		return CheckID("version", version)
	}
	return nil
}

// State is the state of a command. Its rank never falls, and a command ends in
// exactly one terminal state: the first one in the order of the log.
type State string

// The states of a command, by rank.
const (
	StatePending    State = "pending"
	StateLeased     State = "leased"
	StateRunning    State = "running"
	StateSucceeded  State = "succeeded"
	StateFailed     State = "failed"
	StateTimedOut   State = "timed_out" // its deadline passed; agents never report this state
	StateCancelled  State = "cancelled"
	StateRolledBack State = "rolled_back" // the new version failed its check and the previous one runs again
	// StateKeptBack means that the machine installed a patch set but kept back some of its updates, or
	// that it has decided against a command to reboot. It is neither a success nor a failure. Nodes
	// derive this state from the agent's report.
	StateKeptBack State = "kept_back"
)

// States lists the states of a command in the order of its life.
var States = []State{
	StatePending, StateLeased, StateRunning,
	StateSucceeded, StateFailed, StateTimedOut, StateCancelled, StateRolledBack, StateKeptBack,
}

// Rank orders the states: pending 0, leased 1, running 2, terminal 3, and -1 for an
// unknown state.
func (s State) Rank() int {
	switch s {
	case StatePending:
		return 0
	case StateLeased:
		return 1
	case StateRunning:
		return 2
	case StateSucceeded, StateFailed, StateTimedOut, StateCancelled, StateRolledBack, StateKeptBack:
		return 3
	}
	return -1
}

// Terminal reports whether the state is final.
func (s State) Terminal() bool { return s.Rank() == 3 }

// Failed reports whether the command finished without its effect. Commands that an
// operator cancelled do not count as failures of their rollout.
func (s State) Failed() bool {
	return s == StateFailed || s == StateTimedOut || s == StateRolledBack
}

// Phase is a finer step of StateRunning, for display.
type Phase string

// The phases of a running command.
const (
	PhaseVerifying   Phase = "verifying"
	PhaseDownloading Phase = "downloading"
	PhaseInstalling  Phase = "installing"
	PhaseChecking    Phase = "checking"
	PhaseReverting   Phase = "reverting"
	PhaseRunning     Phase = "running"   // running a module, or reading from the machine
	PhaseRebooting   Phase = "rebooting" // the machine restarts
	PhaseQueued      Phase = "queued"    // the command waits, and may still have to download
	PhaseWaiting     Phase = "waiting"   // the command has all that it needs, and its change or restart waits
	PhaseHeld        Phase = "held"      // like PhaseWaiting, because of the machine's application or owner
)

// ErrorClass is the cause of a failure, as retry rules distinguish it.
type ErrorClass string

// The classes of failure that an agent reports.
const (
	ErrorNetwork     ErrorClass = "network"     // no peer or node could be reached
	ErrorVerify      ErrorClass = "verify"      // a signature, a length or a hash is wrong
	ErrorDowngrade   ErrorClass = "downgrade"   // the version is older than the installed one
	ErrorInstall     ErrorClass = "install"     // installing the new version failed
	ErrorHealth      ErrorClass = "health"      // the new version did not pass its health checks
	ErrorDisk        ErrorClass = "disk"        // the disk is full or cannot be written
	ErrorNoPrevious  ErrorClass = "no_previous" // nothing to roll back to
	ErrorUnsupported ErrorClass = "unsupported" // the agent does not know the kind
	ErrorRefused     ErrorClass = "refused"     // the machine's own policy does not allow it now
	ErrorDeadline    ErrorClass = "deadline"    // the command's deadline passed
	ErrorBoot        ErrorClass = "boot"        // the machine restarted for a new kernel, and runs the old one
	ErrorHook        ErrorClass = "hook"        // the machine has changed, and a hook failed afterwards
	ErrorJournal     ErrorClass = "journal"     // the agent has lost its journal while the command ran
)

// ErrorClasses lists the known classes.
var ErrorClasses = []ErrorClass{
	ErrorNetwork, ErrorVerify, ErrorDowngrade, ErrorInstall, ErrorHealth,
	ErrorDisk, ErrorNoPrevious, ErrorUnsupported, ErrorRefused, ErrorDeadline, ErrorBoot, ErrorHook, ErrorJournal,
}

// Failure says why a command failed.
type Failure struct {
	Class   ErrorClass `json:"class" cbor:"1,keyasint"`
	Message string     `json:"message" cbor:"2,keyasint"`
}

// String implements fmt.Stringer.
func (f *Failure) String() string { return string(f.Class) + ": " + f.Message }

// Transfer counts the payload bytes of one command.
type Transfer struct {
	FromPeers int64 `json:"from_peers" cbor:"1,keyasint"` // bytes received from agents
	FromNodes int64 `json:"from_nodes" cbor:"2,keyasint"` // bytes received from nodes
	ToPeers   int64 `json:"to_peers" cbor:"3,keyasint"`   // bytes sent to peers
	Total     int64 `json:"total" cbor:"4,keyasint"`      // length of the payload
	Done      int64 `json:"done" cbor:"5,keyasint"`       // verified bytes on disk
	// FromOtherRegions is the part of FromPeers and FromNodes that came from other
	// regions.
	FromOtherRegions int64 `json:"from_other_regions" cbor:"6,keyasint"`
	// FromFallback came from nodes over HTTPS. It is not included in FromPeers and
	// FromNodes.
	FromFallback int64 `json:"from_fallback,omitempty" cbor:"7,keyasint,omitempty"`
	// Saved is how many bytes compression and deltas saved: the length of the
	// payload, packages and layers less that of what was fetched for them.
	Saved int64 `json:"saved,omitempty" cbor:"8,keyasint,omitempty"`
	// NoDelta says why no more was saved.
	NoDelta NoDelta `json:"no_delta,omitzero" cbor:"9,keyasint,omitzero"`
}

// Add adds each count of other to t.
func (t *Transfer) Add(other Transfer) { t.add(other, 1) }

// Sub subtracts each count of other from t.
func (t *Transfer) Sub(other Transfer) { t.add(other, -1) }

func (t *Transfer) add(other Transfer, sign int64) {
	t.FromPeers += sign * other.FromPeers
	t.FromNodes += sign * other.FromNodes
	t.ToPeers += sign * other.ToPeers
	t.Total += sign * other.Total
	t.Done += sign * other.Done
	t.FromOtherRegions += sign * other.FromOtherRegions
	t.FromFallback += sign * other.FromFallback
	t.Saved += sign * other.Saved
	t.NoDelta.add(other.NoDelta, sign)
}

// Command is one agent's part of a rollout, as both agents and operators see it.
type Command struct {
	ID        string `json:"id"`
	RolloutID string `json:"rollout_id"`
	AgentID   string `json:"agent_id"`
	Region    string `json:"region,omitempty"`
	// RetryOf is the failed command that this one repeats.
	RetryOf  string `json:"retry_of,omitempty"`
	Kind     Kind   `json:"kind"`
	Artifact string `json:"artifact,omitempty"`
	Version  string `json:"version,omitempty"`
	// Undoes is the version that a rollback removes. An agent that has a different version by now has
	// nothing to do. ReturnTo is the version to install if the agent has not kept its previous one.
	Undoes        string    `json:"undoes,omitempty"`
	ReturnTo      string    `json:"return_to,omitempty"`
	CorrelationID string    `json:"correlation_id"`
	State         State     `json:"state"`
	Attempt       int       `json:"attempt,omitempty"` // leases so far
	CreatedAt     time.Time `json:"created_at"`
	// NotBefore is the earliest time at which a retry may be leased.
	NotBefore  time.Time `json:"not_before,omitzero"`
	LeasedAt   time.Time `json:"leased_at,omitzero"`   // when a node handed it to the agent
	LeaseUntil time.Time `json:"lease_until,omitzero"` // when the lease ends
	StartedAt  time.Time `json:"started_at,omitzero"`  // when the agent began
	// Deadline is when an unfinished command becomes timed_out: when its rollout
	// expires or, after the first lease, when its own timeout ends. Once it has had
	// to wait, its agent counts the timeout, and the deadline is Terms.End.
	Deadline time.Time `json:"deadline,omitzero"`
	EndedAt  time.Time `json:"ended_at,omitzero"` // when it reached its final state
	// CancelAt is when an operator asked to cancel a command that the agent already
	// held.
	CancelAt time.Time `json:"cancel_at,omitzero"`
	// CancelRefused says why the agent continued nevertheless.
	CancelRefused string `json:"cancel_refused,omitempty"`
	// ReplacedBy is the newer version for which the command is cancelled.
	ReplacedBy string        `json:"replaced_by,omitempty"`
	Failure    *Failure      `json:"failure,omitempty"`
	Transfer   *Transfer     `json:"transfer,omitempty"`
	Log        *ExecutionLog `json:"log,omitempty"`
	// Late is what the machine did, if its agent has reported that after the command had timed out.
	Late *LateResult `json:"late,omitempty"`
	// Phase and Wait come from the last poll and are not replicated. Waiting is Wait as a sentence, in UTC.
	Phase   Phase  `json:"phase,omitempty"`
	Wait    *Wait  `json:"wait,omitempty"`
	Waiting string `json:"waiting,omitempty"`
	// OnlyNewer says that an update of the agent is a follow-up, and must not replace the same or a later version.
	OnlyNewer bool `json:"only_newer,omitempty"`
	// Repeated reports whether the command failed and was retried.
	Repeated bool `json:"repeated,omitempty"`
	// Archived reports whether the command was read from a node's archive.
	Archived bool `json:"archived,omitempty"`
	// Windows are the rollout's maintenance windows, in the format of ParseWindows. They are sent only
	// to agents, which delay a change until a window is open.
	Windows string `json:"windows,omitempty"`
	// Announce says what the agent does before it changes the machine, and Soaks that a soak may follow.
	// They are sent only to agents that announce their changes.
	Announce AnnounceRule `json:"announce,omitempty"`
	Soaks    bool         `json:"soaks,omitempty"`
	// Terms are sent to the same agents.
	Terms *Terms `json:"terms,omitempty"`
	// Order is the command as signed by a node. Only agents receive it.
	Order *SignedCommand `json:"order,omitempty"`
}

// LateResult is the result of a command that had timed out when its agent could report. The command's state
// stays StateTimedOut.
type LateResult struct {
	State   State     `json:"state"`
	At      time.Time `json:"at"` // when the command finished, by the machine's clock
	Failure *Failure  `json:"failure,omitempty"`
}

// What names the work of a command, such as "install app 1.4".
func (c *Command) What() string {
	return strings.TrimSpace(string(c.Kind) + " " + c.Artifact + " " + c.Version)
}

// Event is one step in the life of a command.
type Event struct {
	At   time.Time `json:"at"`   // when it happened
	What string    `json:"what"` // what happened
}

// Timeline returns the known steps of the command's life, in order.
func (c *Command) Timeline() []Event {
	all := []Event{
		{c.CreatedAt, "created"},
		{c.LeasedAt, "leased"},
		{c.StartedAt, "started"},
		{c.CancelAt, "cancel requested"},
		{c.EndedAt, string(c.State)},
	}
	var known []Event
	for _, e := range all {
		if !e.At.IsZero() {
			known = append(known, e)
		}
	}
	return known
}

// CommandDetail is a command with its timeline.
type CommandDetail struct {
	Command
	Timeline []Event `json:"timeline"`
}

// CommandList selects commands. Every field that is set must match.
type CommandList struct {
	Rollout     string     `json:"rollout,omitempty"`
	Agent       string     `json:"agent,omitempty"`
	Artifact    string     `json:"artifact,omitempty"`
	Correlation string     `json:"correlation,omitempty"`
	State       State      `json:"state,omitempty"`
	Failed      bool       `json:"failed,omitempty"` // only commands for which State.Failed holds, except repeated ones and late successes
	Class       ErrorClass `json:"class,omitempty"`  // of the failure
	Since       time.Time  `json:"since,omitzero"`   // created at or after it
	Until       time.Time  `json:"until,omitzero"`   // created before it
	// SkipReads leaves out the kinds that only read, such as scans. The node that answers applies it to the other nodes' archives.
	SkipReads bool `json:"-"`
}

// Matches reports whether l selects c.
func (l *CommandList) Matches(c *Command) bool {
	return (l.Rollout == "" || l.Rollout == c.RolloutID) &&
		(l.Agent == "" || l.Agent == c.AgentID) &&
		(l.Artifact == "" || l.Artifact == c.Artifact) &&
		(l.Correlation == "" || l.Correlation == c.CorrelationID) &&
		(l.State == "" || l.State == c.State) &&
		(!l.SkipReads || !c.Kind.OnlyReads()) &&
		(!l.Failed || (c.State.Failed() && !c.Repeated && (c.Late == nil || c.Late.State.Failed()))) &&
		(l.Class == "" || (c.Failure != nil && l.Class == c.Failure.Class)) &&
		(l.Since.IsZero() || !c.CreatedAt.Before(l.Since)) &&
		(l.Until.IsZero() || c.CreatedAt.Before(l.Until))
}

// RetryRequest repeats a failed command as a rollout of its own, with every
// constraint of the original. The caller chooses the id of the rollout.
type RetryRequest struct {
	ID string `json:"id"` // the ID of the new rollout
	// Anyway lets the retry run although its rollout is paused, halted or aborted, or the version was rolled back.
	Anyway bool `json:"anyway,omitempty"`
}
