package api

import (
	"strings"
	"time"
	"unicode"
)

// RolloutState is the state of a rollout.
type RolloutState string

// The states of a rollout.
const (
	RolloutRunning   RolloutState = "running"
	RolloutPaused    RolloutState = "paused"    // no machine begins its change; see Rollout.Reason
	RolloutHalted    RolloutState = "halted"    // automatically, see Rollout.Reason
	RolloutDone      RolloutState = "done"      // every online machine has finished, and nothing stops its version; see Rollout.GoesOn
	RolloutCancelled RolloutState = "cancelled" // by an operator; open commands are cancelled
)

// Ended reports whether the rollout is done or cancelled. See also Rollout.GoesOn.
func (s RolloutState) Ended() bool { return s == RolloutDone || s == RolloutCancelled }

// RolloutCause says what has paused or halted a rollout. Later versions may add causes.
type RolloutCause string

// The causes of a pause or a halt.
const (
	RolloutByOperator RolloutCause = "operator"
	RolloutByFailures RolloutCause = "failures"     // too many machines have failed, or too few have succeeded
	RolloutUnproved   RolloutCause = "unproved"     // no canary has proved the change
	RolloutReplaced   RolloutCause = "replaced"     // a newer version came before this one was proved
	RolloutRestored   RolloutCause = "restored"     // the cluster was restored from a backup
	RolloutWithOther  RolloutCause = "other_halted" // another rollout of the same version has halted
)

// Rollout makes a set of agents carry out one action, usually with an artifact.
type Rollout struct {
	ID            string       `json:"id"`
	Kind          Kind         `json:"kind"`
	Artifact      string       `json:"artifact,omitempty"`
	Version       string       `json:"version,omitempty"`
	Selector      Selector     `json:"selector"`
	Plan          Plan         `json:"plan"`
	CorrelationID string       `json:"correlation_id"`
	CreatedBy     string       `json:"created_by,omitempty"`
	CreatedAt     time.Time    `json:"created_at"`
	ExpiresAt     time.Time    `json:"expires_at,omitzero"`
	State         RolloutState `json:"state"`
	// CreatedBecause is the Reason of the request.
	CreatedBecause string `json:"created_because,omitempty"`
	// Partial means that the rollout has machines outside of the reader's scope. Its selector, its counts and its state are
	// those of the reader's machines, and what could name others is left out.
	Partial bool `json:"partial,omitempty"`
	// Renews means that ExpiresAt moves on for as long as a wave is unopened or an agent that is online has not finished.
	Renews bool `json:"renews,omitempty"`
	// Reason says why the rollout is paused or halted, and Cause says the same to programs.
	Reason string       `json:"reason,omitempty"`
	Cause  RolloutCause `json:"cause,omitempty"`
	// RollbackOf is the rollout that this one undoes. RetryOf is the failed command
	// that it repeats.
	RollbackOf string `json:"rollback_of,omitempty"`
	RetryOf    string `json:"retry_of,omitempty"`
	// NoRollback means that the rollout installs a release upgrade or an irreversible version, which cannot be rolled back.
	NoRollback bool `json:"no_rollback,omitempty"`
	// InstallsDeb means that the artifact is a Debian package, after which machines scan, as they do after a patch set.
	// Listings omit it.
	InstallsDeb bool `json:"installs_deb,omitempty"`
	// Undoes is the version that a rollback removes. Empty means whichever version each agent has.
	Undoes string `json:"undoes,omitempty"`
	// FollowUpOf is the rollout whose version this one installs on agents that do not
	// have it: they were off, enrolled later or lost it. The follow-up of a rollback rolls back agents
	// that still have the removed version. The cluster creates follow-ups.
	FollowUpOf string `json:"follow_up_of,omitempty"`
	Agents     int    `json:"agents"`
	// Wave is the open wave, counting from 1. Released is the number of agents that
	// may get their commands.
	Wave     int           `json:"wave"`
	Waves    int           `json:"waves"` // the number of waves
	Released int           `json:"released"`
	OpenWave WaveCounts    `json:"open_wave"`
	Counts   map[State]int `json:"counts"` // the number of commands by state
	// Offline is the number of released agents that have not finished and are offline.
	// They follow when they are back.
	Offline int `json:"offline,omitempty"`
	// Absent is the number of commands that timed out only because their agents were offline. They are no failures.
	Absent int `json:"absent,omitempty"`
	// StandIns are the agents that have gone first, to prove what the canaries of a policy could not.
	StandIns []string `json:"stand_ins,omitempty"`
	// Lost is the number of agents that count as failed because they fell silent during their change.
	// Unwell is the number of those whose command succeeded, and that failed or fell silent in their soak.
	Lost   int `json:"lost,omitempty"`
	Unwell int `json:"unwell,omitempty"`
	// Soaking is the number of agents in their soak, and SoakUntil when the last of these soaks can end.
	Soaking   int       `json:"soaking,omitempty"`
	SoakUntil time.Time `json:"soak_until,omitzero"`
	// Ready is the number of agents that have all that they need, and wait until they may change.
	Ready int `json:"ready,omitempty"`
	// Concerns lists the first twenty agents that are or were silent or unwell, the worst first.
	Concerns []Concern `json:"concerns,omitempty"`
	// MovedAt is when the rollout last made progress; zero if that is not known.
	MovedAt time.Time `json:"moved_at,omitzero"`
	// Waiting says in one line what an unfinished rollout is waiting for.
	Waiting string `json:"waiting,omitempty"`
	// Wait is that of most of the commands in question. Listings omit it.
	Wait     *Wait          `json:"wait,omitempty"`
	Regions  []RegionCounts `json:"regions,omitempty"`
	Transfer Transfer       `json:"transfer"`
	// Remaining is set for a rollback of a specific version, and lists the agents that still have that version.
	Remaining *Remaining `json:"remaining,omitempty"`
}

// Remaining says which agents have a version, according to their last polls.
type Remaining struct {
	Agents int      `json:"agents"`
	IDs    []string `json:"ids,omitempty"` // the first hundred agents
}

// Failures returns the number of agents on which the rollout failed, including those that are lost or
// unwell, but not those that were absent.
func (r *Rollout) Failures() int {
	n := r.Lost + r.Unwell - r.Absent
	for s, c := range r.Counts {
		if s.Failed() {
			n += c
		}
	}
	return n
}

// Outcome returns the state of the rollout, or "failed" if it is done and has succeeded
// nowhere, and "partly failed" if it is done and has failed on some agents.
func (r *Rollout) Outcome() string {
	switch {
	case r.State != RolloutDone || r.Failures() == 0:
		return string(r.State)
	case r.Counts[StateSucceeded]+r.Counts[StateKeptBack] == r.Unwell:
		return "failed"
	}
	return "partly failed"
}

// RegionCounts is the progress of a rollout in one region.
type RegionCounts struct {
	Region string        `json:"region"`
	Counts map[State]int `json:"counts"` // the number of commands by state
	// Transfer is the sum over the agents of the region, including commands in
	// progress as of the last polls.
	Transfer Transfer `json:"transfer"`
}

// WaveCounts is the progress of the open wave, as the thresholds of the plan judge
// it. Agents of earlier waves that fail while this wave is open are included.
type WaveCounts struct {
	Agents int `json:"agents"`
	// An agent in its soak has not succeeded yet. An agent that is lost or unwell has failed.
	Succeeded int `json:"succeeded"`
	Failed    int `json:"failed"` // the number of agents that failed, or are lost or unwell
	// Offline agents are not included in Agents: the wave does not wait for them.
	Offline int `json:"offline,omitempty"`
}

// CreateRolloutRequest creates a rollout. The caller chooses the id, so that the
// request can be repeated safely.
type CreateRolloutRequest struct {
	ID       string   `json:"id"`
	Kind     Kind     `json:"kind"`
	Artifact string   `json:"artifact,omitempty"`
	Version  string   `json:"version,omitempty"`
	Selector Selector `json:"selector"`
	Plan     Plan     `json:"plan"`
	// AllowUnknownKind accepts a kind that this version does not know, for agents
	// of a newer version.
	AllowUnknownKind bool `json:"allow_unknown_kind,omitempty"`
	// Reason tells auditors why, such as the number of a change request. It is in the audit log and in the report.
	Reason string `json:"reason,omitempty"`
}

// maxRolloutReason is the largest length of CreateRolloutRequest.Reason, in bytes.
const maxRolloutReason = 300

// Validate returns a CodeInvalid error if the request cannot be carried out.
func (r *CreateRolloutRequest) Validate() error {
	if err := r.ValidateForm(); err != nil {
		return err
	}
	return r.Plan.Validate()
}

// ValidateForm is Validate without the check of time zones, which depends on the
// machine. The replicated state machine uses it, because all nodes must come to the
// same result.
func (r *CreateRolloutRequest) ValidateForm() error {
	if err := CheckID("rollout id", r.ID); err != nil {
		return err
	}
	if !r.Kind.Valid() {
		return Errorf(CodeInvalid, "kind %.40q is not well-formed", string(r.Kind)).WithHint("use one of %v", Kinds)
	}
	if !r.Kind.Known() && !r.AllowUnknownKind {
		return Errorf(CodeInvalid, "kind %q is not known", string(r.Kind)).WithHint("use one of %v", Kinds)
	}
	if err := r.Kind.CheckSubject(r.Artifact, r.Version); err != nil {
		return err
	}
	if len(r.Reason) > maxRolloutReason || strings.ContainsFunc(r.Reason, unicode.IsControl) {
		return Errorf(CodeInvalid, "the reason must be one line of up to %d bytes", maxRolloutReason).WithHint("name a ticket instead of quoting it")
	}
	if r.Plan.AtOnce && r.Kind != KindRollback {
		return Errorf(CodeInvalid, "only a rollback can begin at once").WithHint("leave at_once out")
	}
	if r.Plan.Force && r.Kind != KindReboot {
		return Errorf(CodeInvalid, "only a reboot can be forced").WithHint("leave force out, and afterwards run redflag agents reboot --force")
	}
	if err := r.Plan.validateForm(); err != nil {
		return err
	}
	return r.Selector.Validate()
}

// RolloutAction is a change of a running rollout by an operator.
type RolloutAction string

// The actions on a rollout.
const (
	RolloutPause  RolloutAction = "pause"
	RolloutResume RolloutAction = "resume"
)

// ChangeRolloutRequest pauses or resumes a rollout.
type ChangeRolloutRequest struct {
	Reason string `json:"reason,omitempty"`
}

// RollbackRequest undoes a rollout by a new one that restores the previous
// versions. The caller chooses the id of the new rollout.
type RollbackRequest struct {
	ID   string `json:"id"` // the ID of the new rollout
	Plan Plan   `json:"plan"`
	// Selector limits the rollback to those of the selected agents that have the version. The rollout then goes on for its
	// other agents, if it has any.
	Selector *Selector `json:"selector,omitempty"`
	// Uninstall lets machines run the uninstaller of an msi or exe version, which may delete the program's data. Without
	// it, such a rollback is refused with the reason uninstalls.
	Uninstall bool `json:"uninstall,omitempty"`
}
