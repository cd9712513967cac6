package state

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// A wave counts a machine as proof that a version works only if the machine has made the change and is still online.
// An agent that may have begun to change keeps its place in the wave when it stops polling, and counts as failed if
// it stays silent. An agent whose command has succeeded counts as a success only after its soak, a period in which it
// must stay healthy. None of this changes the state of a command. docs/reference/rollout-rules.md lists all cases.

// evidence is what a rollout knows about an agent beyond the state of its command.
type evidence struct {
	// Announces means that the agent tells the node before it changes its machine. An agent that does not may begin as
	// soon as it has the command.
	Announces bool `cbor:"1,keyasint,omitempty"`
	// Began means that this try or an earlier one may have changed the machine. Phase is the last step that
	// the agent has announced.
	Began bool      `cbor:"2,keyasint,omitempty"`
	Phase api.Phase `cbor:"3,keyasint,omitempty"`
	// SoakUntil is when the observation period after a success can end. It is zero once the agent has passed it.
	SoakUntil time.Time       `cbor:"4,keyasint,omitzero"`
	Concern   api.ConcernKind `cbor:"5,keyasint,omitempty"`
	Since     time.Time       `cbor:"6,keyasint,omitzero"`
	Problem   string          `cbor:"7,keyasint,omitempty"` // why the agent is unhealthy
	LostAt    uint64          `cbor:"8,keyasint,omitempty"` // log index at which the agent was last declared lost
	// Ready means that the agent has downloaded everything and waits until it may begin. Alone means that it may then
	// begin without asking a node, so it counts as having begun.
	Ready bool `cbor:"9,keyasint,omitempty"`
	Alone bool `cbor:"10,keyasint,omitempty"`
	// Untried means that the success does not show that the version works; see rollout_proof.go. Unchanged means that
	// nothing was installed, so no soak is needed.
	Untried   bool `cbor:"11,keyasint,omitempty"`
	Unchanged bool `cbor:"12,keyasint,omitempty"`
	// Wiped means that the machine no longer has what the command installed, because its agent enrolled again or the
	// packages were rolled back.
	Wiped bool `cbor:"13,keyasint,omitempty"`
	// Offline means that the agent was offline when its rollout expired, and has not been heard since.
	Offline bool `cbor:"14,keyasint,omitempty"`
	// Unhealthy means that the command has succeeded, but something that an earlier command broke still fails.
	Unhealthy bool `cbor:"15,keyasint,omitempty"`
	// Runs lists the package versions of a patch set that the machine runs. They count as proved once its soak has
	// passed.
	Runs api.PackageBits `cbor:"16,keyasint,omitempty"`
	// TurnUntil is when the machine's short turn can end, during its soak. It is zero once the machine has been well then.
	TurnUntil time.Time `cbor:"17,keyasint,omitzero"`
	// Unbooted is set instead of Runs if the machine is healthy, but has left out the reboot for the set's kernel.
	Unbooted api.PackageBits `cbor:"18,keyasint,omitempty"`
}

func (e *evidence) isSilent() bool {
	return e.Concern == api.ConcernSilent || e.Concern == api.ConcernLost
}

func (e *evidence) isSoaking() bool { return !e.SoakUntil.IsZero() && e.Concern != api.ConcernUnwell }

// forNextTry returns the evidence with which a command's next try starts. Only one fact is carried over: whether the
// machine may have changed. failure is nil if the agent returned the command without running it.
func (e evidence) forNextTry(failure *api.Failure) evidence {
	return evidence{Began: e.Began || (!e.Announces && !leavesUnchanged(failure))}
}

// leavesUnchanged reports whether a try that ends with this failure has not changed the machine. failure is nil if
// the agent returned the command without running it.
func leavesUnchanged(failure *api.Failure) bool {
	return failure == nil || failure.Class == api.ErrorNetwork || failure.Class == api.ErrorRefused
}

// tally counts the agents whose result for the wave differs from the state of their command, for example because they
// became unhealthy after a success.
type tally struct {
	Lost     int `cbor:"1,keyasint,omitempty"` // unfinished and unreachable; counted as failed
	Unwell   int `cbor:"2,keyasint,omitempty"` // succeeded and then unhealthy or unreachable; counted as failed
	Soaking  int `cbor:"3,keyasint,omitempty"` // succeeded and still under observation; not counted yet
	Concerns int `cbor:"4,keyasint,omitempty"` // agents with a concern; each has a row under keyConcern
	Ready    int `cbor:"5,keyasint,omitempty"` // unfinished, and waiting to begin
}

// addCommand adds n to each counter that applies to a command. n is 1 to count the command, and -1 to remove it.
func (c *tally) addCommand(x *executionRow, n int) {
	e := &x.Evidence
	switch soak := !e.SoakUntil.IsZero(); {
	case soak && (e.Concern == api.ConcernLost || e.Concern == api.ConcernUnwell):
		c.Unwell += n
	case soak:
		c.Soaking += n
	case e.Concern == api.ConcernLost && !x.State.Terminal():
		c.Lost += n
	}
	if e.Concern != "" {
		c.Concerns += n
	}
	if e.Ready && !x.State.Terminal() {
		c.Ready += n
	}
}

// countsAsSuccess reports whether a wave counts the command as succeeded. The command must have succeeded, and the
// observation period (soak) that follows must be over.
func (x *executionRow) countsAsSuccess() bool {
	return isSuccess(x.State) && x.Evidence.SoakUntil.IsZero()
}

// countsAsFailure reports whether a wave counts the command as failed. The command also counts as failed if its agent
// has stopped responding or has become unhealthy.
func (x *executionRow) countsAsFailure() bool {
	return x.State.Failed() || x.Evidence.Concern == api.ConcernLost || x.Evidence.Concern == api.ConcernUnwell
}

// watched holds the sets of a rollout's agents that are derived from the evidence in their execution rows.
type watched struct {
	begun        *roaring.Bitmap      // unfinished, and the machine may have begun to change
	paused       *roaring.Bitmap      // begun, and the next step waits for a maintenance window
	halfway      *roaring.Bitmap      // paused after a step that has changed the machine
	soaking      *roaring.Bitmap      // succeeded, and the soak has not ended
	lost         *roaring.Bitmap      // the agent has not polled for too long
	silent       map[uint32]time.Time // since when each agent has not polled; includes the lost ones
	turns        map[uint32]turn      // the agents that hold a turn under a concurrency limit
	holders      groupSets            // the agents that hold a turn, by site or label group
	shortHolders groupSets            // those of them that hold it even if turns are short
	outdated     *roaring.Bitmap      // cancelled for a newer version
	succeeded    *roaring.Bitmap      // succeeded, and the machine still has the change
}

func newWatched() watched {
	return watched{
		begun: roaring.New(), paused: roaring.New(), soaking: roaring.New(), lost: roaring.New(), outdated: roaring.New(), succeeded: roaring.New(),
		halfway: roaring.New(), silent: map[uint32]time.Time{}, turns: map[uint32]turn{}, holders: groupSets{}, shortHolders: groupSets{},
	}
}

// updateWatchedSets puts an agent into the in-memory sets that match its execution row, and removes it from the
// others.
func (a *activeRollout) updateWatchedSets(ordinal uint32, x *executionRow) {
	e := &x.Evidence
	unannounced := !e.Announces && x.State != api.StatePending
	begun := a.row.Kind.ChangesMachine() && !x.State.Terminal() && (e.Began || e.Alone || unannounced)
	setMembership(a.begun, ordinal, begun)
	setMembership(a.paused, ordinal, begun && e.Phase == api.PhaseWaiting)
	// If repeats is true, e.Began was set by an earlier try, and this try has changed nothing yet.
	repeats := e.Ready && x.earlierTryMayHaveChanged()
	setMembership(a.halfway, ordinal, a.paused.Contains(ordinal) && e.Began && !repeats)
	setMembership(a.soaking, ordinal, e.isSoaking())
	setMembership(a.lost, ordinal, e.Concern == api.ConcernLost)
	setMembership(a.outdated, ordinal, x.State == api.StateCancelled && x.ReplacedBy != "")
	setMembership(a.succeeded, ordinal, isSuccess(x.State) && !e.Wiped)
	a.updateTurn(ordinal, x)
	if e.isSilent() {
		a.silent[ordinal] = e.Since
	} else {
		delete(a.silent, ordinal)
	}
}

func setMembership(set *roaring.Bitmap, ordinal uint32, member bool) {
	if member {
		set.Add(ordinal)
	} else {
		set.Remove(ordinal)
	}
}

// agentsThatMustPoll returns the agents that are changing their machine, or are in the observation period (soak) after
// a change. If such an agent stops polling, the change may have broken its machine.
func (a *activeRollout) agentsThatMustPoll() *roaring.Bitmap {
	switch {
	case !a.row.CancelledAt.IsZero() && !a.row.Plan.TakesTurns() && !a.row.Plan.Completed:
		// Agents are not watched after an abort. The exception is a rollout with a concurrency limit, whose agents keep
		// their slots.
		return roaring.New()
	case !a.row.closedAt().IsZero():
		return roaring.And(a.begun, a.open)
	}
	// Offline agents are left out. Only migrated rows can mark an agent as offline after it has begun.
	return roaring.Or(roaring.AndNot(a.begun, a.offline), a.soaking)
}

// needsSoak reports whether an agent that succeeds now must be observed for the plan's soak time before it counts as a
// success. If the plan was not completed, the last of several waves is observed only under a concurrency limit.
func (a *activeRollout) needsSoak() bool {
	awaited := a.row.Plan.Completed || a.wave < len(a.waves) || len(a.waves) == 1 || a.row.Plan.TakesTurns()
	return a.row.Plan.Soak > 0 && a.row.closedAt().IsZero() && awaited
}

// noteAgentSeen records that an agent is polling again. If the agent is in the observation period (soak) after a
// change, that period is extended by the time for which the agent did not poll.
func (t *tx) noteAgentSeen(row *executionRow) {
	e := &row.Evidence
	e.Offline = false
	if !e.isSilent() {
		return
	}
	if e.isSoaking() {
		e.SoakUntil = e.SoakUntil.Add(t.now.Sub(e.Since))
	}
	if e.Concern == api.ConcernLost {
		e.Concern = api.ConcernReturned
		e.Since = t.now
	} else {
		e.Concern = ""
		e.Since = time.Time{}
	}
}

// finalizeEvidence updates what a rollout knows about an agent whose command has finished. After a success, it starts
// the observation period (soak). After a timeout, it marks the agent as lost if the agent has stopped polling.
func (t *tx) finalizeEvidence(c *command, row *executionRow) {
	switch {
	case row.State == api.StateTimedOut && row.Evidence.isSilent():
		row.Evidence.Concern = api.ConcernLost
	case row.State == api.StateTimedOut: // a retry needs to know whether the machine had begun
		row.Evidence = evidence{Began: c.active.begun.Contains(c.ordinal)}
	case !isSuccess(row.State): // a failed or cancelled command needs no evidence
		row.Evidence = evidence{}
	case c.active.needsSoak() && !row.Evidence.Unchanged:
		row.Evidence.SoakUntil = t.now.Add(time.Duration(c.rollout.Plan.Soak))
		if slices.ContainsFunc(row.Groups, c.rollout.hasShortTurns) {
			row.Evidence.TurnUntil = t.now.Add(min(shortTurn, time.Duration(c.rollout.Plan.Soak)))
		}
	}
}

// countEvidence updates a rollout's counts when the evidence of a command changes. Evidence is what the rollout knows
// beyond the command's state, such as whether the agent is unhealthy. row is the command's new row.
func (t *tx) countEvidence(c *command, p *progressRow, row *executionRow) {
	before := c.row
	if before == nil {
		before = &executionRow{}
	}
	t.countProof(c, p, before, row)
	p.Evidence.addCommand(before, -1)
	p.Evidence.addCommand(row, 1)
	if row.Evidence.isSoaking() && row.Evidence.SoakUntil.After(p.SoakUntil) {
		p.SoakUntil = row.Evidence.SoakUntil
	}
	if before.countsAsFailure() && !row.countsAsFailure() && before.Evidence.LostAt <= p.FailedAt {
		// p.Failed is the number of failures before the current wave. It includes this failure, which no longer counts.
		p.Failed--
	}
	switch {
	case !row.countsAsSuccess() || before.countsAsSuccess():
	case !c.active.inOpenWave(c.ordinal):
		// p.Succeeded is the number of successes before the current wave. This success belongs to an earlier wave, so
		// it is added there.
		p.Succeeded++
	case row.Evidence.Untried:
		c.active.excludeFromWave(p)
	}
	t.updateBroken(c, before, row)
	t.countLateEvidence(c, before, row)
	t.moveConcern(c, before.Evidence.Concern, row.Evidence.Concern)
}

// moveConcern lists an agent under another kind of concern in its rollout. An empty kind stands for none.
func (t *tx) moveConcern(c *command, was, is api.ConcernKind) {
	if was != is && was != "" {
		t.delete(concernKey(c, was))
	}
	if was != is && is != "" {
		t.putBytes(concernKey(c, is), nil)
	}
}

// putEvidence writes a command's row and updates the rollout's counts. It is for changes that leave the command's state
// as it is, such as an agent that stops polling or becomes unhealthy.
func (t *tx) putEvidence(c *command, row executionRow) {
	t.countEvidence(c, t.progressOf(c.rollout.ID), &row)
	t.put(executionKey(c.rollout.ID, c.ordinal), row)
	c.active.updateWatchedSets(c.ordinal, &row)
	t.addFailureToBlock(c, &row)
}

// concernOrder lists the kinds of concern, the worst first. Stored keys contain positions in this list, so the order
// must never change.
var concernOrder = []api.ConcernKind{api.ConcernUnwell, api.ConcernLost, api.ConcernSilent, api.ConcernReturned}

func concernKey(c *command, kind api.ConcernKind) []byte {
	return binary.BigEndian.AppendUint32(append(concernPrefix(c.rollout.ID), byte(slices.Index(concernOrder, kind))), c.ordinal)
}
