package api

import (
	"cmp"
	"slices"
	"strconv"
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
	RolloutDone      RolloutState = "done"      // every command is in a terminal state, and nothing stops its version
	RolloutCancelled RolloutState = "cancelled" // by an operator; open commands are cancelled
)

// Ended reports whether the rollout is finished and will lease no more commands.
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
	// NoRollback means that the rollout installs a release upgrade, which cannot be rolled back.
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

// Wave is the total number of agents released once the wave is open, as a number or
// as a percentage of all agents. A wave with Labels releases the agents that have them.
type Wave struct {
	Agents  int               `json:"agents,omitempty" cbor:"1,keyasint,omitempty"`  // how many agents are released in all
	Percent int               `json:"percent,omitempty" cbor:"2,keyasint,omitempty"` // the percentage of agents released in all
	Labels  map[string]string `json:"labels,omitempty" cbor:"3,keyasint,omitempty"`  // releases the agents with these labels
}

// String returns the wave in the form that ParseWave reads.
func (w Wave) String() string {
	switch {
	case len(w.Labels) > 0:
		return Selector{Labels: w.Labels}.String()
	case w.Percent > 0:
		return strconv.Itoa(w.Percent) + "%"
	}
	return strconv.Itoa(w.Agents)
}

// ParseWave parses "10", "25%" or "label:KEY=VALUE".
func ParseWave(s string) (Wave, error) {
	var w Wave
	if strings.Contains(s, "=") {
		selector, err := ParseSelector(s)
		if !selector.All && len(selector.Regions)+len(selector.Agents) == 0 {
			return Wave{Labels: selector.Labels}, err
		}
	}
	into := &w.Agents
	if strings.Contains(s, "%") {
		into = &w.Percent
	}
	v, err := ParsePercent(s)
	if err != nil || v < 1 || (into == &w.Percent && v > 100) {
		return w, Errorf(CodeInvalid, "wave %.20q is not understood", s).
			WithHint("use a number of agents, a percentage of all or a label, such as 10, 25%% or label:ring=canary")
	}
	*into = v
	return w, nil
}

// Size returns the number of agents that are released once the wave is open, out of
// total.
func (w Wave) Size(total int) int {
	n := w.Agents
	if w.Percent > 0 {
		n = (total*w.Percent + 99) / 100
	}
	return min(n, total)
}

// Plan says in which steps, when and under which conditions a rollout proceeds.
type Plan struct {
	// Waves release agents step by step. Agents beyond the last wave form one more
	// wave.
	Waves []Wave `json:"waves,omitempty" cbor:"1,keyasint,omitempty"`
	// RegionOrder releases the agents of these regions first, in this order. If
	// Waves is empty, each of these regions is a wave.
	RegionOrder []string `json:"region_order,omitempty" cbor:"2,keyasint,omitempty"`
	// SuccessPercent is the part of a wave that must succeed before the next wave
	// opens; 0 means 100.
	SuccessPercent int `json:"success_percent,omitempty" cbor:"3,keyasint,omitempty"`
	// MaxFailurePercent halts the rollout when a larger part of a wave has failed;
	// 0 means never.
	MaxFailurePercent int `json:"max_failure_percent,omitempty" cbor:"4,keyasint,omitempty"`
	// Dynamic adds the agents that match the selector later, until the rollout expires. An install
	// does not need it, because its version is assigned to them.
	Dynamic bool     `json:"dynamic,omitempty" cbor:"5,keyasint,omitempty"`
	Windows []Window `json:"windows,omitempty" cbor:"6,keyasint,omitempty"`
	Gates   Gates    `json:"gates" cbor:"7,keyasint"`
	// Retries says which failures are retried. If it is empty, every failure is
	// final.
	Retries RetryPolicy `json:"retries,omitempty" cbor:"8,keyasint,omitempty"`
	// Timeout limits a command, from its first lease and without the time that it waits.
	// Expiry limits the whole rollout, from its creation. An install without one goes on for as long as it has work.
	Timeout Duration `json:"timeout,omitempty" cbor:"9,keyasint,omitempty"`
	Expiry  Duration `json:"expiry,omitempty" cbor:"10,keyasint,omitempty"`
	// Soak is how long an agent must stay well after its command before it counts as succeeded in its
	// wave. The last of several waves has no soak unless its machines take turns.
	Soak Duration `json:"soak,omitempty" cbor:"11,keyasint,omitempty"`
	// FetchAhead lets machines download outside of the maintenance windows, within FetchWindows if there are
	// any, and change in their window even if they reach no node then.
	FetchAhead   bool     `json:"fetch_ahead,omitempty" cbor:"12,keyasint,omitempty"`
	FetchWindows []Window `json:"fetch_windows,omitempty" cbor:"13,keyasint,omitempty"`
	// KeepEarlier keeps the commands for earlier versions, which this rollout would replace otherwise.
	KeepEarlier bool `json:"keep_earlier,omitempty" cbor:"14,keyasint,omitempty"`
	// Urgent pauses other downloads of a machine, and passes SettingFreeze.
	Urgent bool `json:"urgent,omitempty" cbor:"15,keyasint,omitempty"`
	// PerSite is how many machines of a site change at a time; 0 means all. PerLabel is the same for the
	// machines that have one value of a label, by the label's key.
	PerSite  int            `json:"per_site,omitempty" cbor:"16,keyasint,omitempty"`
	PerLabel map[string]int `json:"per_label,omitempty" cbor:"17,keyasint,omitempty"`
	// OverrideHoldsAfter is the age of the rollout from which machines change although they are held; 0 means never.
	OverrideHoldsAfter Duration `json:"override_holds_after,omitempty" cbor:"18,keyasint,omitempty"`
	// NoTurns keeps a rollback from inheriting PerSite and PerLabel from the install that it undoes.
	NoTurns bool `json:"no_turns,omitempty" cbor:"19,keyasint,omitempty"`
	// IgnoreWindows lifts SettingWindows, Windows and FetchWindows for 24 hours from the creation of this rollout or of a
	// retry, but not for follow-ups. It needs the role admin, as that setting does. Freezes, holds and an agent's own windows
	// still count.
	IgnoreWindows bool `json:"ignore_windows,omitempty" cbor:"20,keyasint,omitempty"`
	// IgnoreWindowsUntil is when IgnoreWindows ends. Nodes set it in their answers; leave it out of a request.
	IgnoreWindowsUntil time.Time `json:"ignore_windows_until,omitzero" cbor:"-"`
	// DownloadEarly lets the machines of an open wave download an install before their maintenance windows. Unlike with
	// FetchAhead, which takes precedence, such a machine begins only if a node allows that in its window. A metered machine
	// does not download early in the first of several waves.
	DownloadEarly bool `json:"download_early,omitempty" cbor:"21,keyasint,omitempty"`
	// AtOnce lets all machines of a rollback begin outside of SettingWindows, as broken ones do anyway. A reboot still waits
	// for the window, and an agent's own windows still count. It needs the role admin, as that setting does.
	AtOnce bool `json:"at_once,omitempty" cbor:"22,keyasint,omitempty"`
}

// Defaults of Plan.Timeout and Plan.Expiry.
const (
	DefaultTimeout = Duration(24 * time.Hour)
	DefaultExpiry  = Duration(14 * 24 * time.Hour)
)

const (
	maxWaves    = 64
	maxTimeout  = Duration(30 * 24 * time.Hour)
	maxExpiry   = Duration(400 * 24 * time.Hour)
	leastExpiry = Duration(time.Second)
)

// CommandTimeout returns Timeout or its default.
func (p *Plan) CommandTimeout() time.Duration {
	if p.Timeout == 0 {
		return time.Duration(DefaultTimeout)
	}
	return time.Duration(p.Timeout)
}

// RolloutExpiry returns Expiry or its default. Soaks or holds that would use up the default come on top of it.
func (p *Plan) RolloutExpiry() time.Duration {
	expiry := cmp.Or(p.Expiry, DefaultExpiry)
	if waits := max(p.allSoaks(), p.OverrideHoldsAfter); p.Expiry == 0 && waits >= expiry {
		expiry += min(waits, maxExpiry-expiry)
	}
	return time.Duration(expiry)
}

func (p *Plan) allSoaks() Duration {
	return p.Soak * Duration(cmp.Or(len(p.Waves), len(p.RegionOrder), 1))
}

// SuccessNeeded returns SuccessPercent or its default.
func (p *Plan) SuccessNeeded() int {
	if p.SuccessPercent == 0 {
		return 100
	}
	return p.SuccessPercent
}

// HasAlternatives reports whether any wave names several values for one label.
func (p *Plan) HasAlternatives() bool {
	return slices.ContainsFunc(p.Waves, func(w Wave) bool { return Selector{Labels: w.Labels}.HasAlternatives() })
}

// ParseWaves parses waves that are separated by commas, such as "5,25%" or "label:ring=canary,50%".
// The values of a label can be a list as well: "label:site=berlin,newyork".
func ParseWaves(s string) ([]Wave, error) {
	var parts []string
	for part := range strings.SplitSeq(s, ",") {
		last := len(parts) - 1
		if last >= 0 && strings.Contains(parts[last], "=") && !strings.ContainsAny(part, ":=") && strings.Trim(part, "0123456789% ") != "" {
			parts[last] += "," + part
		} else {
			parts = append(parts, part)
		}
	}
	waves := make([]Wave, 0, len(parts))
	for _, part := range parts {
		w, err := ParseWave(part)
		if err != nil {
			return nil, err
		}
		waves = append(waves, w)
	}
	return waves, nil
}

// HasLabelWaves reports whether a wave is given by labels.
func (p *Plan) HasLabelWaves() bool {
	return slices.ContainsFunc(p.Waves, func(w Wave) bool { return len(w.Labels) > 0 })
}

// Validate returns a CodeInvalid error if the plan cannot be carried out, or if
// this machine does not know the time zone of a window.
func (p *Plan) Validate() error {
	if err := p.validateForm(); err != nil {
		return err
	}
	return cmp.Or(CheckWindows(p.Windows), CheckWindows(p.FetchWindows))
}

func (p *Plan) validateForm() error {
	if len(p.Waves) > maxWaves || len(p.RegionOrder) > maxWaves {
		return Errorf(CodeInvalid, "the plan has too many waves").WithHint("use %d at most", maxWaves)
	}
	for i, w := range p.Waves {
		kinds := 0
		for _, set := range []bool{w.Agents != 0, w.Percent != 0, len(w.Labels) > 0} {
			if set {
				kinds++
			}
		}
		if w.Agents < 0 || w.Percent < 0 || w.Percent > 100 || kinds != 1 {
			return Errorf(CodeInvalid, "a wave must be a number of agents, a percentage or a label").WithHint("use 10, 25%% or label:ring=canary")
		}
		if err := (Selector{All: true, Labels: w.Labels}).Validate(); err != nil {
			return err
		}
		if len(w.Labels) > 0 && i > 0 && len(p.Waves[i-1].Labels) == 0 {
			return Errorf(CodeInvalid, "wave %s comes after a wave without a label", w).WithHint("put the waves with labels first")
		}
	}
	for _, r := range p.RegionOrder {
		if err := CheckID("region", r); err != nil {
			return err
		}
	}
	if p.SuccessPercent < 0 || p.SuccessPercent > 100 || p.MaxFailurePercent < 0 || p.MaxFailurePercent > 100 {
		return Errorf(CodeInvalid, "a threshold of the plan is not between 0 and 100 percent")
	}
	if p.Timeout != 0 && (p.Timeout < leastExpiry || p.Timeout > maxTimeout) {
		return Errorf(CodeInvalid, "a timeout of %s is out of range", p.Timeout).WithHint("use %s to %s", leastExpiry, maxTimeout)
	}
	if p.Expiry != 0 && (p.Expiry < leastExpiry || p.Expiry > maxExpiry) {
		return Errorf(CodeInvalid, "an expiry of %s is out of range", p.Expiry).WithHint("use %s to %s", leastExpiry, maxExpiry)
	}
	if err := cmp.Or(p.validateSoak(), p.validateTerms()); err != nil {
		return err
	}
	if err := eachWindow(p.Windows, Window.validateForm); err != nil {
		return err
	}
	if err := p.Gates.Validate(); err != nil {
		return err
	}
	return p.Retries.Validate()
}

func (p *Plan) validateSoak() error {
	if p.Soak != 0 && (p.Soak < leastExpiry || p.Soak > maxTimeout) {
		return Errorf(CodeInvalid, "a soak of %s is out of range", p.Soak).WithHint("use %s to %s", leastExpiry, maxTimeout)
	}
	if all := p.allSoaks(); time.Duration(all) >= p.RolloutExpiry() {
		return Errorf(CodeInvalid, "the soaks take %s, and the rollout expires after %s", all, Duration(p.RolloutExpiry())).
			WithHint("use a shorter --soak, or a longer --expires")
	}
	return nil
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
}
