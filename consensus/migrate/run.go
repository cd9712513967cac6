package migrate

import (
	"fmt"
	"iter"
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus/state"
)

// Report says what a migration has done.
type Report struct {
	// Tail is the number of entries that were only in the log.
	Tail int
	// Refused has a line for each request of an operator among them that was refused.
	Refused []string

	nodes []api.Node // of the migrated state
}

// Run migrates the rows of an old state, and then applies the tail of its log.
func Run(m *state.Machine, now time.Time, tail iter.Seq2[state.Entry, error]) (*Report, error) {
	levels := m.StoredLevels()
	if err := m.MigrateRows(now); err != nil {
		return nil, fmt.Errorf("migrate the state: %w", err)
	}
	report := &Report{}
	for e, err := range tail {
		if err != nil {
			return nil, fmt.Errorf("migrate the log: %w", err)
		}
		level := levels.Cluster()
		refused, err := m.ApplyStored(e, level)
		if levels.Follow(e, m.Nodes()); err == nil && levels.Cluster() != level {
			err = m.EndStoredLevel(level, now)
		}
		if err != nil {
			return nil, fmt.Errorf("migrate entry %d of the log: %w", e.Index, err)
		}
		report.Tail++
		if refused != "" {
			report.Refused = append(report.Refused, refused)
		}
	}
	if err := m.EndStoredLevel(levels.Cluster(), now); err != nil {
		return nil, fmt.Errorf("migrate the state: %w", err)
	}
	report.nodes = m.Nodes()
	return report, nil
}

// CheckKey returns an error unless the migrated state has the node with this key; then the copy must be discarded. A node
// that has joined with the ID of a lost founder may have only the start of the log, in which that ID is the only node.
// Its migration would found a second cluster.
func (r *Report) CheckKey(nodeID, keyID, dataDir string) error {
	if slices.ContainsFunc(r.nodes, func(n api.Node) bool { return n.ID == nodeID && n.KeyID == keyID }) {
		return nil
	}
	return errBehind(dataDir).WithHint("%s", howToJoinLater(nodeID, dataDir))
}

// Snapshot migrates a state that was restored from a snapshot, if the state is old. A snapshot has no tail.
func Snapshot(m *state.Machine, now time.Time) error {
	if !state.IsBelowFloor(m.Level()) {
		return nil
	}
	_, err := Run(m, now, func(func(state.Entry, error) bool) {})
	return err
}

// Lines returns the report as sentences for an operator.
func (r *Report) Lines() []string {
	lines := []string{"the database was migrated to the format of this version"}
	if r.Tail > 0 {
		lines = append(lines, fmt.Sprintf("the last entries were only in the log (%d), because the old version was not stopped cleanly; they were applied with the rules of this version", r.Tail))
	}
	for _, request := range r.Refused {
		lines = append(lines, "refused: "+request)
	}
	if len(r.Refused) > 0 {
		lines = append(lines, "the old version may have refused these requests too; repeat those that you still need. "+
			"For an exact result, put the kept database back instead, run the old version once, stop it cleanly, and upgrade again; that loses every change since this migration")
	}
	return lines
}
