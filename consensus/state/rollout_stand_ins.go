package state

import (
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// Nobody watches the rollout of a policy, so it does not halt if its canaries lack a package, are unhealthy or stay
// off. A machine of a later wave goes first instead, with its own windows. Such stand-ins go one at a time, and a
// canary that has failed or fallen silent during its change gets none.

const (
	// canaryPatience is how long a wave waits for canaries that are all offline.
	canaryPatience = 3 * 24 * time.Hour
	// maxStandIns limits the stand-ins of a wave that has proved something.
	maxStandIns = 3
	// listedStandIns is the number of stand-ins that a rollout names.
	listedStandIns = 20
)

// takesStandIns reports whether a rollout is that of a policy, and has a wave to open.
func (x *index) takesStandIns(a *activeRollout) bool {
	s := x.setOf(&a.row)
	return s != nil && a.current != nil && s.approver(a.row.ID, a.row.Version) != ""
}

// standInsOfWave returns the stand-ins of the open wave.
func (a *activeRollout) standInsOfWave() *roaring.Bitmap {
	return roaring.And(roaring.BitmapOf(a.standIns...), a.current)
}

// awaitsCanaries reports whether a wave whose agents are all offline still waits for them.
func (t *tx) awaitsCanaries(a *activeRollout, p *progressRow) bool {
	switch {
	case !t.machine.index.takesStandIns(a):
		return true
	case !a.standInsOfWave().IsEmpty():
		return false
	case p.CanariesDue.IsZero():
		p.CanariesDue = t.now.Add(canaryPatience)
		t.putBytes(position{order: nanos(p.CanariesDue), rollout: a.row.ID, whole: true}.key(keyDeadline), nil)
	}
	return t.now.Before(p.CanariesDue)
}

// holdsForProof reports whether a policy's wave stays open although its thresholds are met. It may release a stand-in,
// or halt the rollout.
func (t *tx) holdsForProof(a *activeRollout, p *progressRow) bool {
	if p.Accepted == p.Wave {
		return false
	}
	wave := p.wave()
	standIns := a.standInsOfWave()
	switch {
	case wave.Failed > 0 && t.anyFailed(a, standIns): // the successes of the others were with other versions
		t.halt(a, p, haltRow{Cause: haltFailed, Wave: p.Wave, Agents: 1, Of: 1, Percent: a.row.Plan.MaxFailurePercent})
		return true
	case standIns.Intersects(a.working()), standIns.Intersects(a.soaking):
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
		return row != nil && row.bad()
	})
}

// seekFirstProof is holdsForProof for a wave in which no machine runs the set. Any machine that may lack a package
// will do.
func (t *tx) seekFirstProof(a *activeRollout, p *progressRow) bool {
	if p.Wave > 1 && a.current.IsEmpty() { // its machines have gone early
		return false
	}
	lacking := t.lackers(a, t.machine.index.setOf(&a.row).unproved(nil), true)
	if t.addStandIn(a, p, lacking) {
		return true
	}
	if len(p.Proved) > 0 {
		return false
	}
	if !a.displaced.IsEmpty() {
		t.halt(a, p, haltRow{Cause: haltUntried, Wave: p.Wave})
		return true
	}
	offline := len(lacking) + int(a.standInsOfWave().AndCardinality(a.offline))
	return offline > 1 // a single machine would go first anyway
}

// seekFurtherProof is holdsForProof for the versions that the canaries lack. Only a healthy machine will do.
func (t *tx) seekFurtherProof(a *activeRollout, p *progressRow) bool {
	x := t.machine.index
	unproved := x.setOf(&a.row).unproved(p.Proved)
	if len(unproved) == 0 {
		return false
	}
	if roaring.AndNot(a.begun, a.paused).Intersects(a.current) || !a.soaking.IsEmpty() { // these may yet prove them, or fail
		return true
	}
	lacking := slices.DeleteFunc(t.lackers(a, unproved, false), func(l lacker) bool { return l.hindered })
	return t.addStandIn(a, p, lacking)
}

// addStandIn releases the best of some machines, and reports whether there was one. A machine that was offline at an
// earlier look of the leader may be back, so it is the last choice.
func (t *tx) addStandIn(a *activeRollout, p *progressRow, lacking []lacker) bool {
	if len(lacking) == 0 {
		return false
	}
	best := slices.MinFunc(lacking, compareLackers)
	if best.offline && t.looked == a {
		return false
	}
	equals := roaring.New()
	for _, l := range lacking {
		include(equals, l.ordinal, compareLackers(l, best) == 0)
	}
	chosen := draw(equals, 1, a.row.ID).Minimum()
	p.StandIns = append(p.StandIns, chosen)
	a.standIns = p.StandIns
	t.releaseEarly(a, p, chosen)
	return true
}

// standInIDs returns the first stand-ins of a rollout.
func (x *index) standInIDs(p *progressRow) (ids []string) {
	for _, ordinal := range p.StandIns[:min(len(p.StandIns), listedStandIns)] {
		ids = append(ids, x.agents[ordinal].id)
	}
	return ids
}

// unproved returns the versions of a set that are not among proved.
func (s *patchSet) unproved(proved api.PackageBits) map[api.PackageVersion]bool {
	versions := map[api.PackageVersion]bool{}
	for i, v := range s.row.Versions {
		if !proved.Has(i) {
			versions[v] = true
		}
	}
	return versions
}
