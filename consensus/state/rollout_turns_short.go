package state

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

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
		half(label, int(x.byLabel["site="+label].AndCardinality(x.all)))
	}
}

// waitForShortTurn returns a reason to wait if the other machines of a group hold all of its turns, or if a voting node
// must not go down now.
func (x *index) waitForShortTurn(c candidate, group string, in groupState, limit int) api.Wait {
	a := c.rollout
	if a.row.Kind == api.KindRollback && group != voterGroup && x.isBrokenBy(a.row.Artifact, c.ordinal) {
		return api.Wait{} // the machine is down already, so its site loses nothing
	}
	holders := map[string]string{}
	for id := range in.busy {
		holders[id] = "has the turn"
	}
	for _, id := range in.silent {
		holders[id] = "has the turn, and is silent"
	}
	maps.DeleteFunc(holders, func(id, _ string) bool { return in.broken[id] != "" })
	switch {
	case len(in.broken) >= limit:
		return waitBehindBroken(a, group, in.broken)
	case len(in.broken)+len(holders) >= limit:
		first := slices.Min(slices.Collect(maps.Keys(holders)))
		return waitBehindMachine(waits.Turn, first, group, holders[first])
	case group == voterGroup && c.site.Absent != "":
		return waits.Because(waits.Turn, "it runs a voting node, and the voting node "+c.site.Absent+" is not up")
	}
	return api.Wait{}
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
		d := rows[ordinal]
		switch {
		case !known || d.Command == "" || d.Command != e.CommandID:
			continue
		case len(d.Lasting) == 0:
			t.setBroken(artifact, ordinal, nil)
		default:
			t.setBroken(artifact, ordinal, &brokenRow{Groups: d.Lasting, Lost: d.Lost, Rollback: d.Rollback})
		}
		return singleResult(nil)
	}
	return singleResult(api.Errorf(api.CodeConflict, "command %.300q has not left its machine broken", e.CommandID))
}

// Breakage is a command that has broken its machine.
type Breakage struct {
	CommandID string
	// KeepsTurn means that other machines may be waiting for the repair.
	KeepsTurn bool
}

// Breakages returns the commands for which a NoteRepair of an agent would be accepted, sorted. It only reads memory.
func (m *Machine) Breakages(agentID string) (all []Breakage) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	ordinal, known := m.index.ordinals[agentID]
	for _, rows := range m.index.down.rows {
		if d := rows[ordinal]; known && d.Command != "" {
			all = append(all, Breakage{d.Command, len(d.Groups) > len(d.Lasting)})
		}
	}
	slices.SortFunc(all, func(a, b Breakage) int { return cmp.Compare(a.CommandID, b.CommandID) })
	return all
}
