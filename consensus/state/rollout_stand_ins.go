package state

import (
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// A policy's rollout runs unattended, so it does not halt if its canaries lack a package, are unhealthy or stay
// offline. Instead, a machine of a later wave goes first as a substitute canary: a stand-in. Stand-ins run one at a
// time, in their own maintenance windows. A canary that has failed or gone silent during its change gets no stand-in.

const (
	// canaryPatience is how long a wave waits for canaries that are all offline.
	canaryPatience = 3 * 24 * time.Hour
	// maxStandIns limits the substitute canaries of a wave in which some machine has already succeeded.
	maxStandIns = 3
	// listedStandIns is the maximum number of substitute canaries that a rollout lists.
	listedStandIns = 20
)

// takesStandIns reports whether a rollout may use machines of later waves as substitute canaries. Only a policy's
// rollout may, and not in its last wave.
func (x *index) takesStandIns(a *activeRollout) bool {
	s := x.patchSetOf(&a.row)
	return s != nil && a.current != nil && s.approvingPolicy(a.row.ID, a.row.Version) != ""
}

// standInsOfWave returns the substitute canaries of the current wave.
func (a *activeRollout) standInsOfWave() *roaring.Bitmap {
	return roaring.And(roaring.BitmapOf(a.standIns...), a.current)
}

// awaitsCanaries reports whether a wave whose agents are all offline should keep waiting for them. A policy's rollout
// waits for canaryPatience, and then uses substitutes. Other rollouts always wait.
func (t *tx) awaitsCanaries(a *activeRollout, p *progressRow) bool {
	switch {
	case !t.machine.index.takesStandIns(a):
		return true
	case !a.standInsOfWave().IsEmpty():
		return false
	case p.CanariesDue.IsZero():
		p.CanariesDue = t.now.Add(canaryPatience)
		t.putBytes(position{order: unixNanos(p.CanariesDue), rollout: a.row.ID, whole: true}.key(keyDeadline), nil)
	}
	return t.now.Before(p.CanariesDue)
}

// holdsForProof reports whether a policy's wave must stay open although it has met its thresholds, because some
// package versions are untested. It may add a substitute canary, or halt the rollout.
func (t *tx) holdsForProof(a *activeRollout, p *progressRow) bool {
	if p.Accepted == p.Wave {
		return false
	}
	wave := p.waveCounts()
	standIns := a.standInsOfWave()
	switch {
	case wave.Failed > 0 && t.anyFailed(a, standIns): // halt even if others succeeded, because they tested other package versions
		t.haltRollout(a, p, haltRow{Cause: haltFailed, Wave: p.Wave, Agents: 1, Of: 1, Percent: a.row.Plan.MaxFailurePercent})
		return true
	case standIns.Intersects(a.workingAgents()), standIns.Intersects(a.soaking):
		return true
	case wave.Succeeded == 0:
		return t.seekFirstProof(a, p)
	case p.Wave > 1, wave.Failed > 0, standIns.AndCardinality(a.succeeded) >= maxStandIns:
		return false
	}
	return t.seekFurtherProof(a, p)
}

func (t *tx) anyFailed(a *activeRollout, agents *roaring.Bitmap) bool {
	return slices.ContainsFunc(agents.ToArray(), func(ordinal uint32) bool {
		row := t.commandAt(a, ordinal).row
		return row != nil && row.countsAsFailure()
	})
}

// seekFirstProof looks for a substitute canary when no machine of the wave runs the patch set. Any machine that may
// need one of the packages qualifies. It reports whether the wave must stay open.
func (t *tx) seekFirstProof(a *activeRollout, p *progressRow) bool {
	if p.Wave > 1 && a.current.IsEmpty() { // all machines of this wave have already run in an earlier one
		return false
	}
	lacking := t.standInCandidates(a, t.machine.index.patchSetOf(&a.row).unprovedVersions(nil), true)
	if t.addStandIn(a, p, lacking) {
		return true
	}
	if len(p.Proved) > 0 {
		return false
	}
	if !a.displaced.IsEmpty() {
		t.haltRollout(a, p, haltRow{Cause: haltUntried, Wave: p.Wave})
		return true
	}
	offline := len(lacking) + int(a.standInsOfWave().AndCardinality(a.offline))
	return offline > 1 // with only one candidate, waiting would protect no other machine
}

// seekFurtherProof looks for a healthy substitute canary for the package versions that the canaries have not tested.
// It reports whether the wave must stay open.
func (t *tx) seekFurtherProof(a *activeRollout, p *progressRow) bool {
	x := t.machine.index
	unproved := x.patchSetOf(&a.row).unprovedVersions(p.Proved)
	if len(unproved) == 0 {
		return false
	}
	if roaring.AndNot(a.begun, a.paused).Intersects(a.current) || !a.soaking.IsEmpty() { // wait for running canaries, which may still test these versions, or fail
		return true
	}
	lacking := slices.DeleteFunc(t.standInCandidates(a, unproved, false), func(l standInCandidate) bool { return l.hindered })
	return t.addStandIn(a, p, lacking)
}

// addStandIn adds the best candidate to the current wave as a substitute canary, and reports whether it did. A
// machine that was offline at the leader's previous check may be back, so it is the last choice.
func (t *tx) addStandIn(a *activeRollout, p *progressRow, lacking []standInCandidate) bool {
	if len(lacking) == 0 {
		return false
	}
	best := slices.MinFunc(lacking, compareStandIns)
	if best.offline && t.looked == a {
		return false
	}
	equals := roaring.New()
	for _, l := range lacking {
		setMembership(equals, l.ordinal, compareStandIns(l, best) == 0)
	}
	chosen := drawAgents(equals, 1, a.row.ID).Minimum()
	p.StandIns = append(p.StandIns, chosen)
	a.standIns = p.StandIns
	t.releaseEarly(a, p, chosen)
	return true
}

// standInIDs returns the IDs of a rollout's first substitute canaries.
func (x *index) standInIDs(p *progressRow) (ids []string) {
	for _, ordinal := range p.StandIns[:min(len(p.StandIns), listedStandIns)] {
		ids = append(ids, x.agents[ordinal].id)
	}
	return ids
}

// unprovedVersions returns the versions of a set that are not among proved.
func (s *patchSet) unprovedVersions(proved api.PackageBits) map[api.PackageVersion]bool {
	versions := map[api.PackageVersion]bool{}
	for i, v := range s.row.Versions {
		if !proved.Has(i) {
			versions[v] = true
		}
	}
	return versions
}
