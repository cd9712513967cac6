package state

import (
	"encoding/binary"
	"fmt"

	"redflag/api"
)

// migrateToCodes converts the rows that older versions wrote, when the cluster's log level reaches levelCodes. from
// is the previous level. Every node runs it at the same entry. So it also removes the differences between nodes whose
// versions stored different texts.
func (t *tx) migrateToCodes(from int) {
	t.migrateHalts()
	// In older versions (log levels below LevelTokenLimits) a machine chose its labels freely, and existing tokens
	// must keep allowing that. Level 1 is skipped because it means that the cluster is just being created: every
	// released version raises the level immediately.
	if from > 1 && from < LevelTokenLimits {
		t.migrateTokens()
	}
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
				region.Transfer.Add(fallbackAndSavedBytes(row.Transfer))
			}
			return true, err
		})
		t.put(key, p)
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
	for text, cause := range map[string]haltCause{textFailed: haltFailed, textFailedOld: haltFailed, textUnsuccessful: haltUnsuccessful} {
		h := haltRow{Cause: cause}
		if n, _ := fmt.Sscanf(reason, text, &h.Wave, &h.Agents, &h.Of, &h.Percent); n == 4 {
			return &h
		}
	}
	return nil
}

// migrateRows converts the stored rows when the cluster's level rises from before to after.
func (t *tx) migrateRows(before, after int) {
	if before < levelCodes && after >= levelCodes {
		t.migrateToCodes(before)
	}
	if before < levelTotals && after >= levelTotals {
		t.migrateTotals()
	}
	if before < LevelStops && after >= LevelStops {
		t.migrateStops()
	}
	if before < LevelBlocks && after >= LevelBlocks {
		t.migrateBlocks()
	}
}
