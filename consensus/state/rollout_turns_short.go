package state

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/internal/wire/waits"
)

// Two concurrency limits are built in: half of a site, and one of the machines that run voting nodes. They must not slow
// down a healthy fleet, so their turns are short: a turn ends soon after the change, while the soak goes on. And a broken
// machine does not stop its group, but only keeps its own turn until it works again.

const (
	// shortTurn is how long a machine keeps such a turn after its checks have passed.
	shortTurn = time.Minute
	// voterGroup has the machines that run voting nodes. No group of a label has that name, because it is no valid key and value.
	voterGroup = "RedFlag's voting nodes"
)

// hasShortTurns reports whether the rollout's limit for one of its groups is a built-in one.
func (r *rolloutRow) hasShortTurns(group string) bool {
	_, byLabel := r.Plan.PerLabel["site"]
	return group == voterGroup || (r.Plan.HalfSite && !byLabel && strings.HasPrefix(group, siteGroup))
}

// addBuiltInLimits adds to limits the groups in which an agent takes short turns. A machine that is alone at its site
// takes none there, and so needs no node's permission.
func (x *index) addBuiltInLimits(limits map[string]int, r *rolloutRow, ordinal uint32, site *Site) {
	if r.Plan.Completed && site.Voter {
		limits[voterGroup] = 1
	}
	if !r.Plan.HalfSite {
		return
	}
	half := func(name string, size int) {
		if group := siteGroup + name; size > 1 {
			limits[group] = min(size/2, cmp.Or(limits[group], size))
		}
	}
	half(truncate(site.Name, maxSite), site.Size)
	if label, ok := x.rows[ordinal].Agent.Labels["site"]; ok {
		half(label, int(x.byLabel["site="+label].GetCardinality()))
	}
}

// waitForShortTurn returns a reason to wait if the other machines of a group hold all of its turns, or if a voting node
// must not go down now.
func (x *index) waitForShortTurn(c candidate, group string, neighbours []uint32, limit int) api.Wait {
	a := c.rollout
	if a.row.Kind == api.KindRollback && group != voterGroup && x.isBrokenBy(a.row.Artifact, c.ordinal) {
		return api.Wait{} // the machine is down already, so its site loses nothing
	}
	holders, broken := x.shortTurnsOf(a, group, neighbours)
	if _, isBroken := broken[c.ordinal]; isBroken { // this rollout may repair it, so it waits for no other broken machine
		clear(broken)
	}
	for other := range broken {
		holders.Remove(other)
	}
	holders.Remove(c.ordinal)
	switch {
	case len(broken) >= limit:
		first := slices.Min(slices.Collect(maps.Keys(broken)))
		return waitBehindBroken(a, group, map[string]string{x.agents[first].id: x.describeBroken(first, broken[first])})
	case len(broken)+int(holders.GetCardinality()) >= limit:
		what := "has the turn"
		if x.isSilent(holders.Minimum()) {
			what += ", and is silent"
		}
		return waitBehindMachine(waits.Turn, x.agents[holders.Minimum()].id, group, what)
	case group == voterGroup && c.site.Absent != "":
		return waits.Because(waits.Turn, "it runs a voting node, and the voting node "+c.site.Absent+
			" is not up; repair that node or, if it is lost for good: redflag nodes remove "+c.site.Absent)
	}
	return api.Wait{}
}

// holdsShortTurn reports whether a machine still has its turn if turns are short.
func (t turn) holdsShortTurn() bool { return t.changing || t.settling || t.silent }

// keepsShortTurn reports whether a broken machine has a turn under a built-in limit.
func (d brokenRow) keepsShortTurn() bool { return d.Command != "" && len(d.Groups) > len(d.Lasting) }

// keepsShortTurn reports whether any artifact has broken a machine that has such a turn.
func (x *index) keepsShortTurn(ordinal uint32) bool {
	for _, rows := range x.down.rows {
		if rows[ordinal].keepsShortTurn() {
			return true
		}
	}
	return false
}

func (x *index) isSilent(ordinal uint32) bool {
	return slices.ContainsFunc(x.active, func(r *activeRollout) bool { return r.turns[ordinal].silent })
}

// shortTurnsOf returns the machines that have the short turns of a group, whichever rollout or artifact they have them
// for: those that are at work, and the broken ones. A site may be large, so only the broken ones are visited.
func (x *index) shortTurnsOf(a *activeRollout, group string, neighbours []uint32) (holders *roaring.Bitmap, broken map[uint32]brokenRow) {
	holders, broken = roaring.New(), map[uint32]brokenRow{}
	for _, r := range x.active {
		if len(r.shortHolders) == 0 {
			continue
		}
		own := r.shortHolders.of(group)
		for _, other := range neighbours {
			if held := r.turns[other]; held.holdsShortTurn() && includesGroup(held.groups, group, neighbours) {
				own.Add(other)
			}
		}
		if !r.row.closedAt().IsZero() { // its soaks have ended
			own.And(r.open)
		}
		for _, other := range roaring.And(own, r.lost).ToArray() {
			if d := (brokenRow{Lost: true}); r.turns[other].changing && a.waitsForBroken(other, d) {
				broken[other] = d
			}
		}
		holders.Or(roaring.AndNot(own, r.lost)) // a machine that was lost in its soak has a row below
	}
	// The order is fixed, because the last row of a machine decides the words of the wait.
	for _, artifact := range slices.Sorted(maps.Keys(x.down.rows)) {
		for _, other := range slices.Concat(x.down.inGroup(artifact, group), neighbours) {
			d := x.down.rows[artifact][other]
			counts := artifact == a.row.Artifact || d.keepsShortTurn()
			if counts && includesGroup(d.Groups, group, neighbours) && a.waitsForBroken(other, d) {
				broken[other] = d
			}
		}
	}
	return holders, broken
}

// isBrokenBy reports whether a version of an artifact is known to have broken a machine.
func (x *index) isBrokenBy(artifact string, ordinal uint32) bool {
	d, down := x.down.rows[artifact][ordinal]
	return down && d.isCertain()
}

// NoteRepair records that a machine works again after a command had broken it. The machine gives up its short turns. The
// command still counts as failed.
type NoteRepair struct {
	AgentID   string `cbor:"1,keyasint"`
	CommandID string `cbor:"2,keyasint"`
}

func (NoteRepair) entryType() EntryType { return TypeNoteRepair }

func (NoteRepair) level() int { return Level }

func (e NoteRepair) apply(t *tx) []*api.Error {
	x := t.machine.index
	ordinal, known := x.ordinals[e.AgentID]
	for artifact, rows := range x.down.rows {
		if d := rows[ordinal]; known && d.Command != "" && d.Command == e.CommandID {
			d.Command, d.Unhealthy = "", false
			t.endShortTurns(artifact, ordinal, d)
			return singleResult(nil)
		}
	}
	return singleResult(api.Errorf(api.CodeConflict, "command %.300q has not left its machine broken", e.CommandID))
}

// endShortTurns stores the row of a broken machine without its short turns, or deletes the row if nothing else is left.
func (t *tx) endShortTurns(artifact string, ordinal uint32, d brokenRow) {
	if d.Groups = d.Lasting; len(d.Groups) == 0 && !d.Unhealthy {
		t.setBroken(artifact, ordinal, nil)
		return
	}
	t.setBroken(artifact, ordinal, &d)
}

// Breakage is a command that has broken its machine.
type Breakage struct {
	CommandID string
	// KeepsTurn means that other machines may be waiting for the repair.
	KeepsTurn bool
	// Lost means that the machine had only gone silent.
	Lost bool
}

// Breakages returns the commands for which a NoteRepair of an agent would be accepted, sorted. It only reads memory.
func (m *Machine) Breakages(agentID string) (all []Breakage) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	ordinal, known := m.index.ordinals[agentID]
	for _, rows := range m.index.down.rows {
		if d := rows[ordinal]; known && d.Command != "" {
			all = append(all, Breakage{d.Command, d.keepsShortTurn(), !d.isCertain()})
		}
	}
	slices.SortFunc(all, func(a, b Breakage) int { return cmp.Compare(a.CommandID, b.CommandID) })
	return all
}
