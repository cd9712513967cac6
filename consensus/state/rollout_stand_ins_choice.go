package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// standInCandidate is a machine of a later wave that could be a substitute canary.
type standInCandidate struct {
	ordinal  uint32
	offline  bool
	hindered bool // the machine, or another one in its group, is broken
	lacks    int  // the number of unproved versions that it would install; 0 if it has no scan
	late     bool // the plan does not put it into the next wave
	alone    bool // no other machine has its label "site"
	staysUp  bool // its scan says that it would leave out a reboot
}

// compareStandIns sorts the better substitute canary first.
func compareStandIns(a, b standInCandidate) int {
	return cmp.Or(
		falseFirst(a.offline, b.offline),
		falseFirst(a.hindered, b.hindered),
		cmp.Compare(b.lacks, a.lacks),
		falseFirst(a.late, b.late),
		falseFirst(a.alone, b.alone),
	)
}

func falseFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

func withoutHindered(all []standInCandidate) []standInCandidate {
	return slices.DeleteFunc(all, func(l standInCandidate) bool { return l.hindered })
}

func thoseThatReboot(all []standInCandidate) []standInCandidate {
	return slices.DeleteFunc(slices.Clone(all), func(l standInCandidate) bool { return l.staysUp })
}

// preferThoseThatReboot returns the candidates that would reboot if one of them is available, and otherwise all.
func preferThoseThatReboot(all []standInCandidate) []standInCandidate {
	if some := thoseThatReboot(all); slices.ContainsFunc(some, func(l standInCandidate) bool { return !l.offline && !l.hindered }) {
		return some
	}
	return all
}

// candidatesForFirstProof returns the machines of later waves that could test a rollout: any for a reboot, and for a patch
// set those that may need one of its packages.
func (t *tx) candidatesForFirstProof(a *activeRollout, p *progressRow) (all []standInCandidate) {
	x := t.machine.index
	if a.row.Kind == api.KindReboot {
		next := x.preferredForNextWave(a)
		for _, ordinal := range roaring.And(a.waiting, x.all).ToArray() {
			all = append(all, x.candidateAt(a, ordinal, next))
		}
		return preferThoseThatReboot(all)
	}
	all = t.standInCandidates(a, x.patchSetOf(&a.row).unprovedVersions(nil), true)
	if len(all) == 0 && len(p.Proved) == 0 {
		return x.candidatesDespiteScans(a)
	}
	return all
}

// candidateAt describes a machine, except for what it lacks. next is the result of preferredForNextWave.
func (x *index) candidateAt(a *activeRollout, ordinal uint32, next *roaring.Bitmap) standInCandidate {
	site := x.byLabel["site="+x.rows[ordinal].Agent.Labels["site"]]
	return standInCandidate{
		ordinal: ordinal, offline: a.offline.Contains(ordinal), hindered: x.isInBrokenGroup(a, ordinal),
		late: !next.Contains(ordinal), alone: site == nil || site.GetCardinality() < 2, staysUp: x.updates[ordinal].staysUp,
	}
}

// standInCandidates returns the machines of later waves that would install some of the wanted package versions. If
// unscanned is set, it also returns machines without a scan.
func (t *tx) standInCandidates(a *activeRollout, wanted map[api.PackageVersion]bool, unscanned bool) (all []standInCandidate) {
	x := t.machine.index
	// There is one counter for each list of excluded packages, because a machine cannot test the packages that are
	// excluded on it.
	counters := map[string]func(string, listedUpdates) int{}
	count := func(agent *api.Agent, listed listedUpdates) int {
		kept := x.exclusions.packagesExcludedOn(agent)
		key := strings.Join(kept, " ")
		if counters[key] == nil {
			counters[key] = t.updateCounter(x.patchSetOf(&a.row).bringsOneOf(withoutExcluded(wanted, kept)))
		}
		return counters[key](agent.ID, listed)
	}
	next := x.preferredForNextWave(a)
	for _, ordinal := range roaring.And(a.waiting, x.all).ToArray() {
		listed, scanned := x.updates[ordinal]
		lacks := 0
		if scanned {
			lacks = count(&x.rows[ordinal].Agent, listed)
		}
		unknown := unscanned && !scanned
		if lacks == 0 && !unknown {
			continue
		}
		l := x.candidateAt(a, ordinal, next)
		l.lacks = lacks
		all = append(all, l)
	}
	return all
}

// candidatesDespiteScans returns the online machines of later waves, for a patch set that no scan shows to be missing. A
// person's rollout tries a few of them before it believes that, because the scans may be older than the set's updates.
// A policy has scanned just before.
func (x *index) candidatesDespiteScans(a *activeRollout) (all []standInCandidate) {
	if x.isOfPolicy(a) || a.standInsOfWave().GetCardinality() >= maxStandIns {
		return nil
	}
	for _, ordinal := range roaring.And(roaring.AndNot(a.waiting, a.offline), x.all).ToArray() {
		all = append(all, standInCandidate{ordinal: ordinal, hindered: x.isInBrokenGroup(a, ordinal)})
	}
	return all
}

// updateCounter returns a function that counts how many of a machine's missing updates satisfy match. Most updates are
// kept in memory, in rows that all machines share. The function reads the store only if a machine has other updates
// too.
func (t *tx) updateCounter(match func(*api.PackageUpdate) bool) func(agentID string, listed listedUpdates) int {
	matching := map[uint32]bool{}
	for number, shared := range t.machine.index.shared.values {
		if shared.patch != nil && match(&shared.patch.PackageUpdate) {
			matching[number] = true
		}
	}
	counted := map[listedUpdates]int{}
	return func(agentID string, listed listedUpdates) int {
		if n, known := counted[listed]; known && !listed.partial {
			return n
		}
		scan := inventoryRow{Patches: []byte(listed.patches.Value())}
		if listed.partial {
			t.get(idKey(keyInventory, agentID), &scan)
		}
		n := 0
		scan.eachUpdateNumber(func(number uint32) {
			if matching[number] {
				n++
			}
		})
		for i := range scan.Updates {
			if match(&scan.Updates[i]) {
				n++
			}
		}
		counted[listed] = n
		return n
	}
}

// bringsOneOf returns a function that checks one missing update of a machine. The function reports whether the patch
// set would install one of the wanted versions for that update. If the update names a version that the set does not
// have, it is enough that a wanted version belongs to the same package, unless the machine already has the set's
// version.
func (s *patchSet) bringsOneOf(wanted map[api.PackageVersion]bool) func(*api.PackageUpdate) bool {
	names := map[[2]string]bool{}
	for v := range wanted {
		names[[2]string{v.Name, v.Arch}] = true
	}
	return func(u *api.PackageUpdate) bool {
		switch {
		case !names[[2]string{u.Name, u.Arch}], u.Held, u.Kept == api.KeptPin:
			return false
		case s.has(versionOf(u)):
			return wanted[versionOf(u)]
		}
		return !s.has(api.PackageVersion{Name: u.Name, Arch: u.Arch, Version: u.Installed})
	}
}

// preferredForNextWave returns the machines that the plan prefers for the next wave, because of their label or region. If the
// plan has no preference, it returns all machines that are waiting for a wave.
func (x *index) preferredForNextWave(a *activeRollout) *roaring.Bitmap {
	return x.plannedWaves(&a.row, a.waves[a.wave:], a.waves[a.wave-1], a.waiting)[0].Candidates
}

// isInBrokenGroup reports whether an update has broken a machine, or has broken another machine for which this
// machine's site or label group must wait.
func (x *index) isInBrokenGroup(a *activeRollout, ordinal uint32) bool {
	if _, down := x.down.rows[a.row.Artifact][ordinal]; down {
		return true
	}
	for group, limit := range x.concurrencyLimitsOf(&a.row, ordinal, &Site{}) {
		if broken := len(x.down.inGroup(a.row.Artifact, group)); broken >= limit || (broken > 0 && !a.row.hasShortTurns(group)) {
			return true
		}
	}
	return false
}
