package state

import (
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// The rollout of a patch set does not halt if its canaries lack a package or are unhealthy, nor does that of a policy
// wait for ever if they stay offline. Instead, a machine of a later wave goes first as a substitute canary: a stand-in.
// Stand-ins run one at a time, in their own maintenance windows. A canary that has failed or gone silent during its change
// gets no stand-in. A reboot takes stand-ins too, for canaries that stay up.

const (
	// canaryPatience is how long a wave waits for canaries that are all offline.
	canaryPatience = 3 * 24 * time.Hour
	// maxStandIns limits the substitute canaries that prove no further version, in a wave in which some machine has already
	// succeeded. Otherwise a version that all machines keep back would make them install one by one.
	maxStandIns = 3
	// maxRebootSeekers limits the substitute canaries of a rollout that seeks a machine which boots its kernel. It matters
	// only if machines stay up although their scans have not foretold that.
	maxRebootSeekers = 10
	// listedStandIns is the maximum number of substitute canaries that a rollout lists.
	listedStandIns = 20
)

// takesStandIns reports whether a rollout may use machines of later waves as substitute canaries, to test a patch set
// or a reboot when the wave's own machines cannot. It may only do so before its last wave.
func (x *index) takesStandIns(a *activeRollout) bool {
	isSetOrReboot := x.patchSetOf(&a.row) != nil || a.row.Kind == api.KindReboot
	return a.current != nil && (x.isOfPolicy(a) || (a.row.Plan.Completed && isSetOrReboot))
}

// isOfPolicy reports whether a patch policy has created a rollout.
func (x *index) isOfPolicy(a *activeRollout) bool {
	s := x.patchSetOf(&a.row)
	return s != nil && s.approvingPolicy(a.row.ID, a.row.Version) != ""
}

// standInsOfWave returns the substitute canaries of the current wave.
func (a *activeRollout) standInsOfWave() *roaring.Bitmap {
	return roaring.And(roaring.BitmapOf(a.standIns...), a.current)
}

// awaitsCanaries reports whether a wave should keep waiting although all its agents (the canaries) are offline. A
// rollout that a patch policy has created waits for the duration canaryPatience, and then uses machines of later waves
// instead. Other rollouts always keep waiting.
func (t *tx) awaitsCanaries(a *activeRollout, p *progressRow) bool {
	switch {
	case !t.machine.index.takesStandIns(a):
		return true
	case !a.standInsOfWave().IsEmpty():
		return false
	case !t.machine.index.isOfPolicy(a):
		return true
	case p.CanariesDue.IsZero():
		p.CanariesDue = t.now.Add(canaryPatience)
		t.putBytes(position{order: unixNanos(p.CanariesDue), rollout: a.row.ID, whole: true}.key(keyDeadline), nil)
	}
	return t.now.Before(p.CanariesDue)
}

// keepWaveOpenIfUntested reports whether a wave of a patch policy's rollout must stay open because some package versions are
// untested. The wave has already met its success threshold. keepWaveOpenIfUntested may add a machine of a later wave (a
// stand-in) to test those versions, or halt the rollout.
func (t *tx) keepWaveOpenIfUntested(a *activeRollout, p *progressRow) bool {
	if p.Accepted == p.Wave {
		return false
	}
	wave := p.waveCounts()
	standIns := a.standInsOfWave()
	switch {
	case wave.Failed > 0 && t.anyFailed(a, standIns):
		// A substitute test machine (stand-in) has failed. The rollout halts even if other machines succeeded, because
		// they tested other package versions.
		t.haltRollout(a, haltRow{Cause: haltFailed, Wave: p.Wave, Agents: 1, Of: 1, Percent: a.row.Plan.MaxFailurePercent})
		return true
	case standIns.Intersects(a.workingAgents()), standIns.Intersects(a.soaking):
		return true
	case wave.Succeeded == 0:
		return t.seekFirstProof(a, p)
	case a.row.Kind == api.KindReboot, p.Wave > 1, wave.Failed > 0, !a.row.Plan.Completed && standIns.AndCardinality(a.succeeded) >= maxStandIns:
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

// seekFirstProof looks for a machine of a later wave (a stand-in) to test a patch set or a reboot that no machine of the
// current wave has tested. The result reports whether the current wave must stay open.
func (t *tx) seekFirstProof(a *activeRollout, p *progressRow) bool {
	if p.Wave > 1 && a.current.IsEmpty() { // all machines of this wave have already run in an earlier one
		return false
	}
	if len(p.Unbooted) > 0 {
		return t.seekMachineThatReboots(a, p)
	}
	lacking := t.candidatesForFirstProof(a, p)
	if t.addStandIn(a, p, lacking) {
		return true
	}
	if len(p.Proved) > 0 {
		return false
	}
	if !a.displaced.IsEmpty() {
		t.haltRollout(a, haltRow{Cause: haltUntried, Wave: p.Wave})
		return true
	}
	offline := len(lacking) + int(a.standInsOfWave().AndCardinality(a.offline))
	// The wave waits for offline machines only if there are several. If just one machine needs the set, testing the set
	// first would protect no other machine.
	return offline > 1
}

// seekMachineThatReboots is seekFirstProof after machines have installed a set well, but have not booted its kernel. A machine
// that would boot it goes next, alone. Without one, a few others test the versions that no machine has installed, and
// then the wave passes.
func (t *tx) seekMachineThatReboots(a *activeRollout, p *progressRow) bool {
	set := t.machine.index.patchSetOf(&a.row)
	if len(p.StandIns) < maxRebootSeekers {
		all := withoutHindered(t.standInCandidates(a, set.unprovedVersions(nil), true))
		if t.addStandIn(a, p, thoseThatReboot(all)) {
			return true
		}
	}
	if p.Wave > 1 || len(p.StandIns) >= maxStandIns {
		return false
	}
	untested := set.unprovedVersions(unionOfBits(p.Proved, p.Unbooted))
	return t.addStandIn(a, p, withoutHindered(t.standInCandidates(a, untested, false)))
}

// seekFurtherProof looks for a healthy machine of a later wave (a stand-in) to test the package versions that the
// current wave has not tested. The result reports whether the current wave must stay open.
func (t *tx) seekFurtherProof(a *activeRollout, p *progressRow) bool {
	x := t.machine.index
	unproved := x.patchSetOf(&a.row).unprovedVersions(p.Proved)
	if len(unproved) == 0 {
		return false
	}
	if roaring.AndNot(a.begun, a.paused).Intersects(a.current) || !a.soaking.IsEmpty() {
		// Some machines are still installing or being observed. They may yet test the unproved versions, or fail, so
		// the wave waits.
		return true
	}
	lacking := withoutHindered(t.standInCandidates(a, unproved, false))
	if len(p.Unbooted) > 0 {
		lacking = preferThoseThatReboot(lacking)
	}
	if !a.row.Plan.Completed {
		return t.addStandIn(a, p, lacking)
	}
	inVain := p.InVain
	if p.Unproved == len(unproved) {
		inVain++
	}
	if inVain >= maxStandIns || !t.addStandIn(a, p, lacking) {
		return false
	}
	p.Unproved, p.InVain = len(unproved), inVain
	return true
}

// addStandIn adds the best machine in lacking to the current wave as a substitute test machine, and reports whether it
// added one. A machine that is marked offline is the last choice. Such a machine is added only if the mark is from an
// earlier check, because the machine may be back by now.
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

// unprovedVersions returns the package versions of the patch set that are not marked in proved. proved has one bit for
// each version, which is set once a machine has tested that version.
func (s *patchSet) unprovedVersions(proved api.PackageBits) map[api.PackageVersion]bool {
	versions := map[api.PackageVersion]bool{}
	for i, v := range s.row.Versions {
		if !proved.Has(i) {
			versions[v] = true
		}
	}
	return versions
}
