package state

import (
	"time"

	"redflag/api"
)

// Cluster holds the identity and the keys of the cluster.
type Cluster struct {
	ID                string    `cbor:"1,keyasint"`
	Authorities       []byte    `cbor:"2,keyasint"` // PEM
	SealedCAKey       []byte    `cbor:"3,keyasint"`
	SealedOnlineKey   []byte    `cbor:"4,keyasint"`
	OnlineKeyPublic   []byte    `cbor:"5,keyasint"` // PKIX DER
	OperatorTokenHash []byte    `cbor:"6,keyasint"` // SHA-256
	CreatedAt         time.Time `cbor:"7,keyasint"`
	// The next online key, until a new root lists it.
	SealedNextOnlineKey []byte `cbor:"8,keyasint,omitempty"`
	NextOnlineKeyPublic []byte `cbor:"9,keyasint,omitempty"`
	// The CA rotation: its stage, and the sealed key of the next authority.
	SealedNextCAKey []byte      `cbor:"10,keyasint,omitempty"`
	CAStage         api.CAStage `cbor:"11,keyasint,omitempty"`
	CAVersion       uint64      `cbor:"12,keyasint,omitempty"` // log index of the last change of the bundle
	CASince         time.Time   `cbor:"13,keyasint,omitzero"`
	// SealingKey is the ID of the key that encrypts the keys above, empty for the first one.
	SealingKey string `cbor:"14,keyasint,omitempty"`
}

type tokenRow struct {
	Token      api.Token `cbor:"1,keyasint"`
	SecretHash []byte    `cbor:"2,keyasint"`
	Person     string    `cbor:"3,keyasint,omitempty"` // the person who created the token in a sign-in session
	// Scope is the scope of the admin who created the token.
	Scope *api.Selector `cbor:"20,keyasint,omitempty"`
}

type agentRow struct {
	Agent   api.Agent `cbor:"1,keyasint"`
	Ordinal uint32    `cbor:"2,keyasint"` // the agent's position in all bitmaps
	TokenID string    `cbor:"3,keyasint"`
	// Confirmed is the version of the newest CA bundle that the agent has, and
	// Issuer the key id of the authority that issued its certificate.
	Confirmed uint64 `cbor:"40,keyasint,omitempty"`
	Issuer    string `cbor:"41,keyasint,omitempty"`
	// Settings is the log index at which the agent's labels or region last changed. Its settings have at least this
	// version.
	Settings uint64 `cbor:"42,keyasint,omitempty"`
	// Former lists the previous values of each label and of the region, oldest first.
	Former map[string][]formerValue `cbor:"30,keyasint,omitempty"`
}

type settingsRow struct {
	Version uint64                    `cbor:"1,keyasint"`
	Values  map[api.SettingKey]string `cbor:"2,keyasint"`
	By      string                    `cbor:"3,keyasint,omitempty"`
	// Details says who set each value and when. Values from ChangeSettings have
	// none.
	Details map[api.SettingKey]settingDetail `cbor:"4,keyasint,omitempty"`
	// Changes counts the changes on all layers. Only the row of the cluster layer
	// has it.
	Changes uint64 `cbor:"5,keyasint,omitempty"`
}

type settingDetail struct {
	By      string    `cbor:"1,keyasint,omitempty"`
	At      time.Time `cbor:"2,keyasint"`
	Expires time.Time `cbor:"3,keyasint,omitzero"`
	Change  uint64    `cbor:"4,keyasint"`
	// Lasting is the permanent value that returns when this temporary one expires, or nil.
	Lasting *lastingValue `cbor:"5,keyasint,omitempty"`
}

// lastingValue is a permanent value of a setting that a temporary value hides.
type lastingValue struct {
	Value  string        `cbor:"1,keyasint"`
	Detail settingDetail `cbor:"2,keyasint"`
}

// historyRow is a change of the settings.
type historyRow struct {
	api.SettingsRecord
	// Lasting has the permanent values that were hidden by the old values, if those were temporary.
	Lasting map[api.SettingKey]*lastingValue `cbor:"32,keyasint,omitempty"`
}

// rolloutRow is a rollout as it was created. The bitmap of its members is a row of
// its own, because it never changes and can be large.
type rolloutRow struct {
	ID            string       `cbor:"1,keyasint"`
	Kind          api.Kind     `cbor:"2,keyasint"`
	Artifact      string       `cbor:"3,keyasint"`
	Version       string       `cbor:"4,keyasint,omitempty"`
	Selector      api.Selector `cbor:"5,keyasint"`
	CorrelationID string       `cbor:"6,keyasint,omitempty"`
	CreatedBy     string       `cbor:"7,keyasint,omitempty"`
	CreatedAt     time.Time    `cbor:"8,keyasint"`
	Index         uint64       `cbor:"9,keyasint"` // log index of the creation
	Agents        int          `cbor:"10,keyasint"`
	// CancelledAt is when the rollout was cancelled. From then on a member without
	// an execution row is cancelled; before that it is pending.
	CancelledAt time.Time `cbor:"11,keyasint,omitzero"`
	Plan        api.Plan  `cbor:"12,keyasint"`
	RollbackOf  string    `cbor:"13,keyasint,omitempty"`
	RetryOf     string    `cbor:"14,keyasint,omitempty"`
	ExpiresAt   time.Time `cbor:"15,keyasint"`
	// ExpiredAt is when the rollout expired with commands that were never leased.
	// From then on these are timed out.
	ExpiredAt time.Time `cbor:"16,keyasint,omitzero"`
	// Steps holds the size of the rollout at the end of each wave, if waves are
	// regions or labels. Canaries is the number of agents in waves that are labels.
	Steps    []int `cbor:"17,keyasint,omitempty"`
	Canaries int   `cbor:"19,keyasint,omitempty"`
	// FollowUpOf is the rollout whose version a follow-up installs.
	FollowUpOf string `cbor:"18,keyasint,omitempty"`
	// Undoes is the version that a rollback removes. Empty means whichever version each agent has.
	Undoes string `cbor:"20,keyasint,omitempty"`
	// PerAgent means that a rollback changes each agent's assignment once that agent has rolled back.
	PerAgent bool `cbor:"21,keyasint,omitempty"`
	// Stops is true for every unfinished rollout; see endedBeforeStops.
	Stops bool `cbor:"22,keyasint,omitempty"`
	// Renews means that the rollout gets another period instead of expiring, for as long as it has work. RenewedAt is
	// when the rollout last got another period.
	Renews    bool      `cbor:"23,keyasint,omitempty"`
	RenewedAt time.Time `cbor:"24,keyasint,omitzero"`
	// ExpiredStopped means that the rollout was paused or halted when it expired.
	ExpiredStopped bool `cbor:"25,keyasint,omitempty"`
	// Because is the reason that the operator has given.
	Because string `cbor:"26,keyasint,omitempty"`
	// Assigns means that an update of the agent follows the rules of an install. A migrated update may lack it.
	Assigns bool `cbor:"27,keyasint,omitempty"`
	// OnlyNewer is copied to each command; see api.Command.
	OnlyNewer bool `cbor:"28,keyasint,omitempty"`
	// Asked is the plan before the defaults were filled in, if they were. Preferred is that of CreateRollout.
	Asked     *api.Plan `cbor:"29,keyasint,omitempty"`
	Preferred [][]byte  `cbor:"30,keyasint,omitempty"`
	// UrgentWithin is the scope of the creator of an urgent rollout. Wider freezes hold the rollout back.
	UrgentWithin *api.Selector `cbor:"40,keyasint,omitempty"`
}

// assignsVersion reports whether the rollout installs a version that stays assigned to its machines afterwards.
func (r *rolloutRow) assignsVersion() bool { return r.Kind == api.KindInstall || r.Assigns }

// isOnlyForMembers reports whether the rollout is limited to a fixed list of agents, even if other agents match its
// selector. That is true for a rollback and for the retry of a whole rollout.
func (r *rolloutRow) isOnlyForMembers() bool { return r.RollbackOf != "" || isRolloutID(r.RetryOf) }

// closedAt returns when the rollout was cancelled or expired, or the zero time if neither has happened.
func (r *rolloutRow) closedAt() time.Time {
	if !r.CancelledAt.IsZero() {
		return r.CancelledAt
	}
	return r.ExpiredAt
}

// latestDeadline returns the deadline for commands that have had to wait: the rollout's expiry plus one command
// timeout.
func (r *rolloutRow) latestDeadline() time.Time { return r.ExpiresAt.Add(r.Plan.CommandTimeout()) }

// progressRow holds the counts of a rollout, which change with every lease and
// report.
type progressRow struct {
	State   api.RolloutState      `cbor:"1,keyasint"`
	Regions map[string]*regionRow `cbor:"2,keyasint"`
	Reason  string                `cbor:"3,keyasint,omitempty"` // why an operator paused the rollout; see reason
	Wave    int                   `cbor:"4,keyasint"`           // counts from 1
	// Released is the number of agents in the waves so far, and Size that in the
	// open wave.
	Released int `cbor:"5,keyasint"`
	Size     int `cbor:"6,keyasint"`
	// Succeeded and Failed are the rollout's totals when the current wave opened. The wave's own results are the
	// increase since then.
	Succeeded int `cbor:"7,keyasint"`
	Failed    int `cbor:"8,keyasint"`
	Joined    int `cbor:"9,keyasint,omitempty"` // agents that joined later
	// Offline is the number of agents of the open wave for which it does not wait.
	// Size does not include them.
	Offline int       `cbor:"10,keyasint,omitempty"`
	MovedAt time.Time `cbor:"11,keyasint,omitzero"`  // when anything last changed
	Halt    *haltRow  `cbor:"12,keyasint,omitempty"` // why the rollout halted
	// Revoked is the number of agents that have left their wave without testing the version: they were revoked, left the
	// selector, got a newer version or had nothing to install. Others can take their places.
	Revoked int `cbor:"13,keyasint,omitempty"`
	// Evidence counts the agents that are lost, unhealthy, soaking or ready.
	Evidence  tally     `cbor:"14,keyasint,omitzero"`
	SoakUntil time.Time `cbor:"15,keyasint,omitzero"` // the latest end of a soak
	// FailedAt is the log index at which Failed was set.
	FailedAt uint64 `cbor:"16,keyasint,omitempty"`
	// Accepted is the last wave in which an operator resumed the rollout after it had stopped automatically.
	Accepted int `cbor:"17,keyasint,omitempty"`
	// Early are the agents that were released ahead of their own wave. Yielded are those that have given up their place
	// and wait for a later wave. See MakeWay.
	Early   []uint32 `cbor:"18,keyasint,omitempty"`
	Yielded []uint32 `cbor:"19,keyasint,omitempty"`
	// Absent is a bitmap of the agents whose commands have timed out only because they were offline.
	Absent []byte `cbor:"20,keyasint,omitempty"`
	// Proved has the package versions of a patch set that at least one machine has run through its soak while staying
	// healthy.
	Proved api.PackageBits `cbor:"21,keyasint,omitempty"`
	// StandIns are the substitute canaries. CanariesDue is when the current wave stops waiting for offline canaries. See
	// rollout_stand_ins.go.
	StandIns    []uint32  `cbor:"22,keyasint,omitempty"`
	CanariesDue time.Time `cbor:"23,keyasint,omitzero"`
	// Unproved is the number of package versions that were left to prove when the last stand-in was added for them.
	// InVain counts the stand-ins that have proved none.
	Unproved int `cbor:"24,keyasint,omitempty"`
	InVain   int `cbor:"25,keyasint,omitempty"`
	// Unbooted is like Proved, for the machines that have left out the reboot for the set's kernel.
	Unbooted api.PackageBits `cbor:"26,keyasint,omitempty"`
}

// waveCounts returns the progress of the open wave.
func (p *progressRow) waveCounts() api.WaveCounts {
	return api.WaveCounts{Agents: p.Size, Offline: p.Offline, Succeeded: p.countSucceeded() - p.Succeeded, Failed: p.countFailed() - p.Failed}
}

// countSucceeded returns the number of agents in all waves that count as succeeded.
func (p *progressRow) countSucceeded() int {
	return p.count(isSuccess) - p.Evidence.Soaking - p.Evidence.Unwell
}

// countFailed returns the number of agents in all waves that count as failed.
func (p *progressRow) countFailed() int {
	return p.count(api.State.Failed) + p.Evidence.Lost + p.Evidence.Unwell
}

// count returns the number of agents in the states for which want returns true.
func (p *progressRow) count(want func(api.State) bool) int {
	n := 0
	for _, r := range p.Regions {
		for s, c := range r.Counts {
			if want(s) {
				n += c
			}
		}
	}
	return n
}

type regionRow struct {
	Counts   map[api.State]int `cbor:"1,keyasint"`
	Transfer api.Transfer      `cbor:"2,keyasint"`
	// Late counts the commands that have timed out and then succeeded, by their late result.
	Late map[api.State]int `cbor:"3,keyasint,omitempty"`
}

// countUnfinished returns the number of unfinished commands.
func (p *progressRow) countUnfinished() int {
	return p.count(func(s api.State) bool { return !s.Terminal() })
}

// endPending moves all pending commands to a terminal state.
func (p *progressRow) endPending(to api.State) {
	for _, r := range p.Regions {
		if n := r.Counts[api.StatePending]; n > 0 {
			r.Counts[to] += n
			delete(r.Counts, api.StatePending)
		}
	}
}

// moveCount moves one command of a region from one state's count to another's.
func (p *progressRow) moveCount(region string, from, to api.State) {
	counts := p.Regions[region].Counts
	counts[from]--
	if counts[from] == 0 {
		delete(counts, from)
	}
	counts[to]++
}

// executionRow is the latest try of an agent's command. It is created with the first lease; until then the command
// exists only in the rollout's bitmap of members. Its state returns to pending while it waits for a retry.
type executionRow struct {
	State      api.State     `cbor:"1,keyasint"`
	Attempt    int           `cbor:"2,keyasint"`
	LeasedBy   string        `cbor:"3,keyasint"` // node
	LeasedAt   time.Time     `cbor:"4,keyasint"`
	LeaseUntil time.Time     `cbor:"5,keyasint"`
	StartedAt  time.Time     `cbor:"6,keyasint,omitzero"`
	EndedAt    time.Time     `cbor:"7,keyasint,omitzero"`
	Failure    *api.Failure  `cbor:"8,keyasint,omitempty"`
	Transfer   *api.Transfer `cbor:"9,keyasint,omitempty"`
	// Reports holds the IDs of the reports that have changed the command's state, to detect repeats.
	Reports       []string  `cbor:"10,keyasint,omitempty"`
	Try           int       `cbor:"11,keyasint,omitempty"` // 0 means the first try, like 1
	NotBefore     time.Time `cbor:"12,keyasint,omitzero"`
	Deadline      time.Time `cbor:"13,keyasint,omitzero"`
	CancelAt      time.Time `cbor:"14,keyasint,omitzero"`
	CancelRefused string    `cbor:"15,keyasint,omitempty"`
	Earlier       []tryRow  `cbor:"16,keyasint,omitempty"`
	End           uint64    `cbor:"17,keyasint,omitempty"` // log index at which the command finished
	// Trimmed means that the row only contains the state and the evidence.
	Trimmed  bool     `cbor:"18,keyasint,omitempty"`
	Evidence evidence `cbor:"19,keyasint,omitzero"`
	// Waited means that the command has had to wait, so its agent enforces the timeout instead of the cluster.
	Waited bool `cbor:"20,keyasint,omitempty"`
	// Groups are the site and the label groups in which the agent occupies a slot under a concurrency limit.
	Groups []string `cbor:"21,keyasint,omitempty"`
	// Site is the site of an agent that has had to wait, in a rollout with a concurrency limit.
	Site string `cbor:"23,keyasint,omitempty"`
	// ReplacedBy is the newer version for which the command is cancelled, or is to be.
	ReplacedBy string `cbor:"22,keyasint,omitempty"`
	// Late is the agent's result, if that came after the command had timed out; see rollout_late.go.
	Late *lateRow `cbor:"24,keyasint,omitempty"`
	// Unselected means that the command is cancelled, or is to be, because its machine has left the selector.
	Unselected bool `cbor:"25,keyasint,omitempty"`
}

// tryRow is a try that failed and was retried.
type tryRow struct {
	LeasedAt  time.Time    `cbor:"1,keyasint"`
	StartedAt time.Time    `cbor:"2,keyasint,omitzero"`
	EndedAt   time.Time    `cbor:"3,keyasint"`
	Failure   *api.Failure `cbor:"4,keyasint,omitempty"`
	Report    string       `cbor:"5,keyasint"` // id of the report that finished it
	Created   time.Time    `cbor:"6,keyasint"`
	Attempt   int          `cbor:"7,keyasint"`
	// GivenBack means that the agent gave the command back before it changed anything, or was offline
	// until the deadline. Such a try uses up no retry.
	GivenBack bool `cbor:"8,keyasint,omitempty"`
}

func (x *executionRow) try() int {
	if x == nil {
		return 1
	}
	return max(1, x.Try)
}

// latestTry returns the latest try of an agent's command in this rollout. x is the command's stored state, or nil if
// the command has none yet.
func (r *rolloutRow) latestTry(agentID, region string, x *executionRow) api.Command {
	c := r.newCommand(agentID, region, x.try())
	c.State = r.stateOf(x)
	c.Deadline = r.ExpiresAt
	if c.State.Terminal() {
		c.Deadline = time.Time{}
		c.EndedAt = r.closedAt()
	}
	if x == nil {
		return c
	}
	c.Attempt = x.Attempt
	c.NotBefore = x.NotBefore
	c.Archived = x.Trimmed
	c.LeasedAt = x.LeasedAt
	c.LeaseUntil = x.LeaseUntil
	c.StartedAt = x.StartedAt
	c.CancelAt = x.CancelAt
	c.CancelRefused = x.CancelRefused
	c.Failure = x.failure()
	c.Transfer = x.Transfer
	if c.State == api.StateCancelled {
		c.ReplacedBy = x.ReplacedBy
	}
	c.Late = (*api.LateResult)(x.Late)
	if !x.Deadline.IsZero() {
		c.Deadline = x.Deadline
	}
	if !x.EndedAt.IsZero() {
		c.EndedAt = x.EndedAt
	}
	if c.CancelAt.IsZero() && x.State.Rank() > 0 && !r.CancelledAt.IsZero() && (x.EndedAt.IsZero() || x.EndedAt.After(r.CancelledAt)) {
		c.CancelAt = r.CancelledAt
	}
	if n := len(x.Earlier); n > 0 {
		c.CreatedAt = x.Earlier[n-1].EndedAt
	}
	return c
}

// failure returns why a command failed. For a missed deadline it builds the message, unless the row has one. Only
// migrated rows have that message.
func (x *executionRow) failure() *api.Failure {
	if x.Failure == nil || x.Failure.Class != api.ErrorDeadline || x.Failure.Message != "" {
		return x.Failure
	}
	if x.StartedAt.IsZero() {
		return &api.Failure{Class: api.ErrorDeadline, Message: "deadline passed: the agent received the command and did not start it"}
	}
	return &api.Failure{Class: api.ErrorDeadline, Message: "deadline passed: the command had not finished"}
}

// earlierTry returns the nth try of a command, counting from 0. That try has ended and was retried.
func (r *rolloutRow) earlierTry(agentID, region string, x *executionRow, n int) api.Command {
	e := x.Earlier[n]
	c := r.newCommand(agentID, region, n+1)
	c.State = api.StateFailed
	c.Failure = e.Failure
	c.Attempt = e.Attempt
	c.Repeated = true
	c.CreatedAt = e.Created
	c.LeasedAt = e.LeasedAt
	c.StartedAt = e.StartedAt
	c.EndedAt = e.EndedAt
	if e.GivenBack {
		c.Failure = &api.Failure{
			Class:   api.ErrorRefused,
			Message: "nothing was changed: the agent was offline, another agent had its place in the wave, the rollout had halted, or the command was renewed",
		}
	}
	return c
}

// newCommand returns a command with the fields that come from the rollout.
func (r *rolloutRow) newCommand(agentID, region string, try int) api.Command {
	c := api.Command{
		ID:            api.TryID(r.ID, agentID, try),
		RolloutID:     r.ID,
		AgentID:       agentID,
		Region:        region,
		RetryOf:       r.RetryOf,
		Kind:          r.Kind,
		Artifact:      r.Artifact,
		Version:       r.Version,
		Undoes:        r.Undoes,
		OnlyNewer:     r.OnlyNewer,
		CorrelationID: r.CorrelationID,
		CreatedAt:     r.CreatedAt,
	}
	if try > 1 {
		c.RetryOf = api.TryID(r.ID, agentID, try-1)
	}
	return c
}

// stateOf returns the state of an agent's command in this rollout. x is the command's stored row, or nil. If the
// rollout was cancelled or has expired, the state of a pending command is derived from the rollout, because no row is
// written for such a command.
func (r *rolloutRow) stateOf(x *executionRow) api.State {
	switch {
	case x != nil && x.State != api.StatePending:
		return x.State
	case !r.CancelledAt.IsZero() && (r.endedBeforeStops() || r.ExpiredAt.IsZero()):
		return api.StateCancelled
	case !r.ExpiredAt.IsZero():
		return api.StateTimedOut
	default:
		return api.StatePending
	}
}
