package state

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strings"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// minSample is the number of finished agents from which the failure rate of a
// wave can halt a rollout. In a smaller wave all agents must have finished.
const minSample = 10

// waveTotals returns, for each wave of a rollout, the total number of agents in that wave and all earlier ones.
func waveTotals(row *rolloutRow) []int {
	var sizes []int
	last := 0
	add := func(n int) {
		if n > last && n < row.Agents {
			sizes = append(sizes, n)
			last = n
		}
	}
	if len(row.Steps) == 0 {
		for _, w := range row.Plan.Waves {
			add(w.Size(row.Agents))
		}
	}
	for _, n := range row.Steps {
		add(n)
	}
	return append(sizes, row.Agents)
}

// hasFixedWave reports whether the members of the open wave are given by a label or a region,
// so that no others can take their place.
func (a *activeRollout) hasFixedWave() bool {
	return a.row.isFixedWave(a.waves[a.wave-1])
}

// isFixedWave is hasFixedWave for the wave at whose end total agents are released.
func (r *rolloutRow) isFixedWave(total int) bool {
	return len(r.Plan.Waves) == 0 || (total <= r.Canaries && !r.Plan.DefaultWaves)
}

// regionSteps returns, for each region in the plan's order, the number of members in that region and all earlier ones.
// Each region then forms one wave. The result is nil if the plan defines its own waves.
func (x *index) regionSteps(plan *api.Plan, members *roaring.Bitmap) []int {
	if len(plan.Waves) > 0 {
		return nil
	}
	var steps []int
	sum := 0
	for _, name := range plan.RegionOrder {
		if agents := x.byRegion[name]; agents != nil {
			sum += int(members.AndCardinality(agents))
			steps = append(steps, sum)
		}
	}
	return steps
}

// labelSteps returns, for each wave, the number of agents in that wave and all earlier ones. The result is nil unless
// the plan defines some waves by labels. canaries is the number of agents in the waves that labels define. labelSteps
// returns an error if no member has the labels of such a wave.
func (x *index) labelSteps(plan *api.Plan, members *roaring.Bitmap) (steps []int, canaries int, err *api.Error) {
	if !plan.HasLabelWaves() {
		return nil, 0, nil
	}
	chosen := roaring.New()
	for _, w := range plan.Waves {
		n := w.Size(int(members.GetCardinality()))
		if len(w.Labels) > 0 {
			with := roaring.And(members, x.selectAgents(api.Selector{Labels: w.Labels}))
			if with.IsEmpty() {
				return nil, 0, api.Errorf(api.CodeInvalid, "no agent of the rollout has %s", w).
					WithHint("give that label to a machine that shall go first: redflag agents label MACHINE %s", strings.TrimPrefix(w.String(), "label:"))
			}
			chosen.Or(with)
			n = int(chosen.GetCardinality())
			canaries = n
		}
		steps = append(steps, n)
	}
	return steps, canaries, nil
}

// openNextWave opens the next wave, so that its agents can get their commands.
func (t *tx) openNextWave(a *activeRollout, p *progressRow) {
	p.Wave++
	a.wave = p.Wave
	next := t.membersOfWave(a, p)
	p.CanariesDue = time.Time{}
	p.Offline = int(next.AndCardinality(a.offline))
	p.Size = int(next.GetCardinality()) - p.Offline
	p.Released += p.Size + p.Offline
	p.Succeeded = p.countSucceeded()
	t.forgetFailures(p)
	a.current = nil
	if p.Wave < len(a.waves) {
		a.current = roaring.New()
	}
	if p.Wave == len(a.waves) && a.row.Preferred != nil { // these sets can be large, and are of no more use
		a.row.Preferred = nil
		t.put(idKey(keyRollout, a.row.ID), a.row)
	}
	a.rejoinDisplaced(p)
	t.releaseAgents(a, next)
}

// membersOfWave returns the agents for the wave that opens.
func (t *tx) membersOfWave(a *activeRollout, p *progressRow) *roaring.Bitmap {
	if p.Wave == len(a.waves) {
		return a.waiting
	}
	if a.hasFixedWave() {
		// A wave with fixed members counts its agents that already ran in an earlier wave (p.Early), but does not start
		// them again.
		early := roaring.BitmapOf(p.Early...)
		next := t.pickAgents(a, roaring.Or(a.waiting, early), a.waves[p.Wave-1]-p.Released+len(p.Early))
		p.Early = slices.DeleteFunc(p.Early, next.Contains)
		a.early = p.Early
		return roaring.AndNot(next, early)
	}
	n := a.countVacancies(p)
	next := t.pickAgents(a, t.candidatesForWave(a), n)
	if missing := n - int(next.GetCardinality()); missing > 0 { // offline agents come last, because they cannot show whether the version works
		next.Or(t.pickAgents(a, roaring.AndNot(a.waiting, next), missing))
	}
	return next
}

// candidatesForWave returns the online agents that wait for a wave. If one of them is to test a patch set in a default plan,
// these are only the agents that would install some of the set, provided that there are any.
func (t *tx) candidatesForWave(a *activeRollout) *roaring.Bitmap {
	online := roaring.AndNot(a.waiting, a.offline)
	s := t.machine.index.patchSetOf(&a.row)
	if s == nil || !a.row.Plan.DefaultWaves || a.wave > 1 || a.row.Canaries > 0 {
		return online
	}
	lacking := roaring.New()
	for _, l := range t.standInCandidates(a, s.unprovedVersions(nil), false) {
		setMembership(lacking, l.ordinal, !l.offline)
	}
	if lacking.IsEmpty() {
		return online
	}
	return lacking
}

// releaseEarly adds an agent of a later wave to the current wave, and treats the agent as online. If the agent is still
// offline, the cluster's leader marks it offline again at the next check.
func (t *tx) releaseEarly(a *activeRollout, p *progressRow, ordinal uint32) {
	agent := roaring.BitmapOf(ordinal)
	a.offline = roaring.AndNot(a.offline, agent)
	p.Early = append(p.Early, ordinal)
	a.early = p.Early
	p.Released++
	p.Size++
	t.releaseAgents(a, agent)
	t.putOffline(a)
}

// forgetFailures restarts the count of the open wave's failures.
func (t *tx) forgetFailures(p *progressRow) {
	p.Failed = p.countFailed()
	p.FailedAt = t.index
}

// inOpenWave reports whether an agent belongs to the current wave, and not to an earlier one. The agent's wave must
// have opened. If the current wave's members are not recorded, the result is always true.
func (a *activeRollout) inOpenWave(ordinal uint32) bool {
	return a.current == nil || a.current.Contains(ordinal)
}

// releaseAgents moves waiting agents to the open wave.
func (t *tx) releaseAgents(a *activeRollout, next *roaring.Bitmap) {
	a.pending = roaring.Or(a.pending, next)
	a.waiting = roaring.AndNot(a.waiting, next)
	if a.current != nil {
		a.current.Or(next)
	}
	t.putReleased(a)
	t.putBitmap(idKey(keyWave, a.row.ID), a.current)
	t.assignWave(a, next)
}

// putReleased stores which agents are in the waves that have opened so far. Once the last wave is open, that is every
// agent, so the stored set is deleted.
func (t *tx) putReleased(a *activeRollout) {
	key := idKey(keyReleased, a.row.ID)
	if a.wave >= len(a.waves) {
		t.delete(key)
		return
	}
	released, err := getMembers(t.batch, a.row.ID)
	if err != nil {
		t.fail(err)
		return
	}
	released.AndNot(a.waiting)
	t.putBitmap(key, released)
}

// pickAgents chooses up to n agents for a wave. It prefers agents with the labels of the plan's waves, then broken
// machines (unless the wave has fixed members), then regions in the plan's order, then those whose windows open first. Ties are broken by a hash of the
// rollout's ID, so that the same machine does not always go first.
func (t *tx) pickAgents(a *activeRollout, from *roaring.Bitmap, n int) *roaring.Bitmap {
	x := t.machine.index
	plan := &a.row.Plan
	out := roaring.New()
	rest := from.Clone()
	take := func(set *roaring.Bitmap) {
		if missing := n - int(out.GetCardinality()); missing > 0 {
			out.Or(t.draw(set, missing, a.row.ID))
		}
	}
	for _, w := range plan.Waves {
		if len(w.Labels) > 0 {
			canaries := x.selectAgents(api.Selector{Labels: w.Labels})
			take(roaring.And(rest, canaries))
			rest.AndNot(canaries)
		}
	}
	if !a.hasFixedWave() && (a.wave > 1 || !plan.DefaultWaves) { // a machine with a lasting fault would halt every version
		broken := x.brokenAgentsFor(&a.row)
		take(roaring.And(rest, broken))
		rest.AndNot(broken)
	}
	for _, name := range plan.RegionOrder {
		if agents := x.byRegion[name]; agents != nil {
			take(roaring.And(rest, agents))
			rest.AndNot(agents)
		}
	}
	for _, soonest := range a.row.preferredAgents() {
		take(roaring.And(rest, soonest))
		rest.AndNot(soonest)
	}
	take(rest)
	return out
}

// drawAgents returns n pseudo-randomly chosen agents of a set, or all if there are fewer. The same seed always gives
// the same agents.
func drawAgents(from *roaring.Bitmap, n int, seed string) *roaring.Bitmap {
	if int(from.GetCardinality()) <= n {
		return from
	}
	type ticket struct {
		number  [sha256.Size]byte
		ordinal uint32
	}
	tickets := make([]ticket, 0, from.GetCardinality())
	for it := from.Iterator(); it.HasNext(); {
		ordinal := it.Next()
		tickets = append(tickets, ticket{sha256.Sum256(binary.BigEndian.AppendUint32([]byte(seed), ordinal)), ordinal})
	}
	slices.SortFunc(tickets, func(a, b ticket) int { return bytes.Compare(a.number[:], b.number[:]) })
	out := roaring.New()
	for _, one := range tickets[:n] {
		out.Add(one.ordinal)
	}
	return out
}

// isSuccess reports whether a command's state counts as a success for its rollout. A command that kept back (skipped)
// some updates counts as a success, so that it does not stop the rollout on other machines.
func isSuccess(s api.State) bool { return s == api.StateSucceeded || s == api.StateKeptBack }

// updateRollout advances a rollout after its progress has changed. The rollout may open its next wave, halt or finish.
// A rollout that has expired can only finish.
func (t *tx) updateRollout(id string, p *progressRow) {
	a := t.machine.index.byID[id]
	if a == nil {
		return
	}
	p.MovedAt = t.now
	for p.State == api.RolloutRunning && a.row.closedAt().IsZero() && t.err == nil && t.evaluateWave(a, p) {
		continue
	}
	t.unblockProvedVersions(a, p)
	if !isRolloutFinished(&a.row, p) {
		return
	}
	if p.State != api.RolloutCancelled {
		halt := p.Halt
		t.setState(a, p, api.RolloutDone, p.Reason)
		p.Halt = halt
	}
	t.markInstalled(&a.row, a.succeeded)
	t.delete(idKey(keyOffline, id))
	t.delete(idKey(keyWave, id))
	t.delete(a.row.deadlinePosition().key(keyDeadline))
	t.put(position{order: t.index, rollout: id, whole: true}.key(keyEnded), endedRow{At: t.now})
	t.machine.index.removeRollout(id)
}

// isRolloutFinished reports whether a rollout is finished.
func isRolloutFinished(row *rolloutRow, p *progressRow) bool {
	return p.countUnfinished() == 0 && (!row.closedAt().IsZero() || (!row.Plan.Dynamic && p.Evidence.Soaking == 0))
}

// evaluateWave checks the results of the current wave, and may halt the rollout, refill the wave or open the next one.
// It reports whether more agents may now get their commands.
func (t *tx) evaluateWave(a *activeRollout, p *progressRow) bool {
	plan := &a.row.Plan
	wave := p.waveCounts()
	good := wave.Succeeded
	bad := wave.Failed
	if limit := plan.MaxFailurePercent; plan.HasFailureLimit() {
		tried := good + bad + p.Evidence.Soaking
		harmed := bad - a.countSwitchedOff(bad, tried)
		certain := harmed*100 > limit*p.Size
		likely := tried >= min(minSample, p.Size) && harmed*100 > limit*(tried+a.countAwaitedResults(harmed))
		if p.Size > 0 && (certain || likely) {
			t.haltRollout(a, haltRow{Cause: haltFailed, Wave: p.Wave, Agents: bad, Of: tried, Percent: limit})
			return false
		}
	}
	if p.Wave >= len(a.waves) {
		return false
	}
	if p.Size > 0 {
		p.CanariesDue = time.Time{}
	} else if p.Offline > 0 && t.awaitsCanaries(a, p) {
		return false // all agents of the wave are offline, so none has tested the version yet
	}
	takesStandIns := t.machine.index.takesStandIns(a)
	if !takesStandIns && a.isWaveUnproven(p) {
		return t.refillUnprovenWave(a, p)
	}
	ended := func() bool { return p.Evidence.Soaking == 0 && a.hasNoWorkingAgents() }
	enough := good > 0 && good*100 >= plan.SuccessNeededIn(p.Wave)*p.Size
	accepted := p.Accepted == p.Wave && bad == 0 && ended()
	if p.Size == 0 || enough || accepted {
		if takesStandIns && t.keepWaveOpenIfUntested(a, p) {
			return false
		}
		size := p.Size
		if !a.outdated.IsEmpty() && p.Accepted != p.Wave {
			// Agents whose commands a newer version has replaced (a.outdated) left free places. Those places are
			// refilled only now, just before the next wave would open.
			t.replaceOffline(a, p)
		}
		if p.Size == size {
			t.openNextWave(a, p)
		}
		return true
	}
	if ended() {
		t.haltRollout(a, haltRow{Cause: haltUnsuccessful, Wave: p.Wave, Agents: good, Of: p.Size, Percent: plan.SuccessNeededIn(p.Wave)})
	}
	return false
}

// countAwaitedResults returns how many machines that are still changing count as tried. While only a few have failed, all of
// them do. Otherwise two unrelated crashes among the first machines to finish would halt a wave of hundreds.
func (a *activeRollout) countAwaitedResults(failed int) int {
	if !a.row.Plan.Completed || failed >= minSample {
		return 0
	}
	return int(roaring.AndNot(a.begun, roaring.Or(a.paused, a.lost)).GetCardinality())
}

// joinDynamicRollouts adds an agent to the dynamic rollouts whose selector it matches. A dynamic rollout stays open for
// agents that match later.
func (t *tx) joinDynamicRollouts(agent *api.Agent, ordinal uint32) {
	for _, a := range t.machine.index.active {
		if !a.row.Plan.Dynamic || !a.row.closedAt().IsZero() || !a.row.Selector.Matches(agent) || t.isMemberOf(a, ordinal) {
			continue
		}
		if assigned := t.machine.index.assignmentOf(&a.row); assigned != nil && assigned.isOnlyForMembers() {
			continue
		}
		t.addMember(a, agent, ordinal)
	}
}

// addMember adds an agent to the last wave of a rollout.
func (t *tx) addMember(a *activeRollout, agent *api.Agent, ordinal uint32) {
	p := t.progressOf(a.row.ID)
	if t.err != nil {
		return
	}
	if p.Regions[agent.Region] == nil {
		p.Regions[agent.Region] = &regionRow{Counts: map[api.State]int{}}
	}
	p.Regions[agent.Region].Counts[api.StatePending]++
	p.Joined++
	t.putBytes(joinedKey(a.row.ID, ordinal), nil)
	if a.wave < len(a.waves) {
		a.waiting.Add(ordinal)
		return
	}
	p.Released++
	p.Size++
	a.pending.Add(ordinal)
}

// isMemberOf reports whether an agent has a command in an active rollout.
func (t *tx) isMemberOf(a *activeRollout, ordinal uint32) bool {
	if a.pending.Contains(ordinal) || a.waiting.Contains(ordinal) || a.open.Contains(ordinal) || a.retries.Contains(ordinal) {
		return true
	}
	return t.get(executionKey(a.row.ID, ordinal), &executionRow{})
}
