package state

import (
	"fmt"
	"time"

	"github.com/RoaringBitmap/roaring/v2"
)

// A node that was killed has changes that are only in its log: the tail. The migration applies them with today's rules.
// This file has the few earlier rules without which a tail would lose changes, or give somebody more access.

// ApplyStored applies an entry to a migrated state. level is the level at which the cluster was when it wrote the entry.
// If the entry is an operator's request and is refused, refused says who has asked for what, and why it is refused.
func (m *Machine) ApplyStored(e Entry, level int) (refused string, err error) {
	now, b, err := decodeEntry(e.Data)
	if err != nil || b.entryType() == TypeAnnounce { // the migration has set the level
		return "", err
	}
	var result Result
	err = m.transact(e.Index, now, func(t *tx) {
		t.storedLevel = level
		if level < levelBlocks {
			t.deleteBlocks()
		}
		if _, ok := b.(FollowUp); ok && level < levelStops {
			defer t.hideStopsAndSoaks()()
		}
		result = t.applyBody(b)
		if result.Err() == nil {
			t.keepStoredRules(unsigned(b))
		}
	})
	if err != nil || result.Err() == nil {
		return "", err
	}
	return describeRefusal(b, now, result.Err()), nil
}

// EndStoredLevel puts into force the stops and blocks that did not exist at a level, and so must not hold back its
// entries. Call it after the last entry of that level, or after MigrateRows if the tail is empty.
func (m *Machine) EndStoredLevel(level int, now time.Time) error {
	return m.convert(now, func(t *tx) {
		for _, a := range t.machine.index.assignments {
			if level < levelStops && !a.row.Stop.isAborted() {
				t.migrateActiveRollouts(a, a.row.Stop, false)
			}
		}
		if level < levelBlocks {
			t.migrateBlocks()
		}
	})
}

// hideStopsAndSoaks lets the next follow-up begin as it did below levelStops: a pause or a halt ended with its rollout,
// and follow-ups had no soak. The caller must call restore before the commit.
func (t *tx) hideStopsAndSoaks() (restore func()) {
	x := t.machine.index
	before := map[*assignment]assignmentRow{}
	for _, a := range x.assignments {
		before[a] = a.row
		a.row.Plan.Soak = 0
		if x.byID[a.row.Rollout] == nil && !a.row.Stop.isAborted() {
			a.row.Stop = nil
		}
	}
	return func() {
		for a, row := range before {
			a.row.Stop, a.row.Plan = row.Stop, row.Plan
		}
	}
}

// keepStoredRules takes back the effects of a change that it did not have at the level of its entry.
func (t *tx) keepStoredRules(b body) {
	switch b := b.(type) {
	case CreateToken:
		if t.storedLevel < levelAssignments {
			t.migrateTokens()
		}
	case PutTrust:
		var first int
		if !t.get(keyFirstLevel, &first) || first != Level {
			return
		}
		t.delete(keyFirstLevel)
		if t.storedLevel >= levelStops {
			t.put(keyFirstLevel, t.storedLevel)
		}
	case PutProvider:
		var p Provider
		if key := idKey(keyProvider, b.Provider.Name); t.storedLevel < levelBlocks && t.get(key, &p) {
			p.Extended = false
			t.put(key, p)
		}
	}
}

// keepsAssignments reports whether the version of a rollout stays assigned to its machines.
func (t *tx) keepsAssignments() bool { return t.storedLevel == 0 || t.storedLevel >= levelAssignments }

// draw chooses n agents for a wave. For an entry of the tail, it chooses them as the release of that entry did, because
// later entries have the reports of these agents.
func (t *tx) draw(from *roaring.Bitmap, n int, seed string) *roaring.Bitmap {
	if t.keepsAssignments() {
		return drawAgents(from, n, seed)
	}
	all := from.ToArray()
	return roaring.BitmapOf(all[:min(n, len(all))]...)
}

// describeRefusal returns a line about a refused entry, or "" if no operator has requested the entry.
func describeRefusal(b body, at time.Time, why error) string {
	what := fmt.Sprintf("%T", b)
	if s, ok := b.(signed); ok {
		what = s.Request.Operator + ": " + s.Request.Method + " " + s.Request.Path
	} else if c, ok := claims[b.entryType()]; ok && c.allows == nil {
		return ""
	}
	return fmt.Sprintf("%s %s: %v", at.Format(time.RFC3339), what, why)
}
