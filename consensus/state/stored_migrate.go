package state

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"redflag/api"
)

// The levels below Floor at which rows or rules have changed in a way that the migration must know.
const (
	levelAssignments = 6  // after 0.1.0: versions stay assigned, waves are drawn by a hash, and tokens limit labels
	levelCodes       = 9  // 0.3.0: codes instead of sentences say why a rollout has halted
	levelTotals      = 10 // 0.4.0: the transfer totals of a rollout have more counters
	levelStops       = 11 // 1.0.0: a pause, halt or abort applies to an assignment with all of its rollouts
	levelBlocks      = 12 // 1.1.0: a stopped patch set blocks its versions, and providers are Extended
)

// MigrateRows converts the rows of a state below Floor, and raises it to Level. The applied index stays, so that
// ApplyStored can continue with the log; EndStoredLevel completes the conversion. The result is not the same on all
// nodes, so only one node may do this, and must begin an epoch afterwards.
func (m *Machine) MigrateRows(now time.Time) error {
	return m.convert(now, func(t *tx) {
		levels := t.levels()
		if levels.Level < levelAssignments {
			t.migrateTokens()
		}
		if levels.Level < levelCodes {
			t.migrateHalts()
		}
		if levels.Level < levelTotals {
			t.migrateTotals()
		}
		if levels.Level < levelStops {
			t.migrateStops()
		}
		levels.Level = Level
		t.putLevels(levels)
	})
}

// convert changes rows between two log entries. The change counts as later than the last entry, but uses up no index.
func (m *Machine) convert(now time.Time, change func(*tx)) error {
	return m.transact(m.Applied()+1, now, func(t *tx) {
		change(t)
		t.index--
	})
}

// migrateHalts replaces the reason texts of halted rollouts with codes.
func (t *tx) migrateHalts() {
	type found struct {
		id  string
		row *progressRow
	}
	var halted []found
	t.eachRow(keyProgress, func(key, value []byte) error {
		id := string(key[1:])
		p := t.progress[id]
		if p == nil {
			p = &progressRow{}
			if err := unmarshal(value, p); err != nil {
				return err
			}
		}
		if p.State != api.RolloutPaused && p.Reason != "" {
			halted = append(halted, found{id, p})
		}
		return nil
	})
	for _, f := range halted {
		if h := parseHalt(f.row.Reason); h != nil {
			f.row.Halt = h
			f.row.Reason = ""
			t.put(idKey(keyProgress, f.id), f.row)
		}
		if a := t.machine.index.byID[f.id]; a != nil {
			a.reason = f.row.reason()
		}
	}
}

// migrateTokens keeps unused enrolment tokens usable by letting their machines choose any label.
func (t *tx) migrateTokens() {
	var tokens []tokenRow
	t.eachRow(keyToken, func(_, value []byte) error {
		var row tokenRow
		err := unmarshal(value, &row)
		if row.Token.Kind == api.TokenAgent {
			tokens = append(tokens, row)
		}
		return err
	})
	for _, row := range tokens {
		row.Token.AllowLabels = []string{api.AnyLabel}
		t.put(idKey(keyToken, row.Token.ID), row)
	}
}

// migrateTotals completes the transfer totals of unfinished rollouts with the counters that older versions left out.
// A later report first subtracts its command's earlier counters from the totals. Without this migration, the report
// would subtract bytes that were never added.
func (t *tx) migrateTotals() {
	x := t.machine.index
	for _, a := range x.active {
		// Do not use progressOf, which would update MovedAt and hide that the rollout has stalled.
		key := idKey(keyProgress, a.row.ID)
		prefix := executionPrefix(a.row.ID)
		p := t.progress[a.row.ID]
		if p == nil {
			p = &progressRow{}
			t.get(key, p)
		}
		if t.err != nil {
			return
		}
		t.err = scanRows(t.batch, prefix, prefixEnd(prefix), func(key, value []byte) (bool, error) {
			var row executionRow
			err := unmarshal(value, &row)
			if region := p.Regions[x.agents[binary.BigEndian.Uint32(key[len(prefix):])].region]; region != nil && row.Transfer != nil {
				counted := countedTransfer(&row)
				region.Transfer.Add(api.Transfer{FromFallback: counted.FromFallback, Saved: counted.Saved})
			}
			return true, err
		})
		t.put(key, p)
	}
}

// migrateBlocks blocks the package versions of each set that is paused, or has halted because of failures. Aborted
// sets get no block. Each set counts as published when its first rollout was created. So a set that a person has rolled
// out after another set was stopped is not held back.
func (t *tx) migrateBlocks() {
	t.deleteBlocks()
	for _, a := range t.machine.index.assignments { // sorted from newest to oldest
		if !a.isPatchSet() {
			continue
		}
		t.put(idKey(keySet, a.row.Version), setRow{Published: a.row.Index})
		a.row.Scope = loadSigner(t.get, a.row.CreatedBy).Scope
		t.putAssignment(a)
		t.blockStoppedSet(a, a.row.Scope)
	}
}

// deleteBlocks deletes the blocks that today's rules have made of rows or entries from below levelBlocks.
func (t *tx) deleteBlocks() {
	for _, b := range slices.Clone(t.machine.index.blocks) {
		t.deleteBlock(b)
	}
}

// eachRow calls fn for each row of a kind. fn must not write.
func (t *tx) eachRow(kind byte, fn func(key, value []byte) error) {
	if t.err != nil {
		return
	}
	from, to := kindSpan(kind)
	t.err = scanRows(t.batch, from, to, func(key, value []byte) (bool, error) { return true, fn(key, value) })
}

// parseHalt parses the sentence in which older versions stored why a rollout halted, and returns the cause and the
// numbers. It returns nil if an operator wrote the text.
func parseHalt(reason string) *haltRow {
	const textFailedOld = "wave %d: %d of %d ended agents failed, more than %d %%"
	for text, cause := range map[string]haltCause{textFailed: haltFailed, textFailedOld: haltFailed, textUnsuccessful: haltUnsuccessful} {
		h := haltRow{Cause: cause}
		if n, _ := fmt.Sscanf(reason, text, &h.Wave, &h.Agents, &h.Of, &h.Percent); n == 4 {
			return &h
		}
	}
	return nil
}
