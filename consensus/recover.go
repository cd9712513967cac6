package consensus

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"redflag/consensus/migrate"
	"redflag/consensus/state"
)

// Recover makes a stopped node the only voter of its cluster, with everything in
// its own log. Use it when the majority of the nodes is lost for good. Changes that
// only the lost nodes had are lost, and entries that were never acknowledged may
// take effect. It revokes the keys of the other nodes: with their old data they would be
// the majority of a second cluster. If it does not finish, the directory must not be used.
//
// Recover migrates data from below state.Floor, and then returns a report. Otherwise the report is nil.
func Recover(cfg Config) (report *migrate.Report, err error) {
	stored, err := Inspect(cfg.Dir)
	if err != nil {
		return nil, err
	}
	err = offline(cfg, func(cfg Config, s *storage, alone raft.Configuration) error {
		term, err := s.log.GetUint64([]byte(keyTerm))
		if err != nil {
			return fmt.Errorf("read term: %w", err)
		}
		if term == 0 {
			return errors.New("there is nothing to recover: the node has never been part of a cluster")
		}
		if report, err = s.emptyLog(stored.IsOld(), cfg.Now()); err != nil {
			return err
		}
		var changes []Change
		for _, n := range s.machine.Nodes() {
			if n.ID != cfg.NodeID {
				changes = append(changes, Change{state.TypeRemoveNode, state.RemoveNode{ID: n.ID, KeyOnly: true}})
			}
		}
		return beginEpoch(cfg, s, alone, term, changes)
	})
	return report, err
}

// emptyLog applies the whole log to the state, and deletes it. If the data is old, it is migrated on the way.
func (s *storage) emptyLog(old bool, now time.Time) (report *migrate.Report, err error) {
	next, err := s.restoreNewest()
	if err != nil {
		return nil, err
	}
	first, last, err := logRange(s.log)
	if err != nil {
		return nil, err
	}
	if old {
		report, err = migrate.Run(s.machine, now, s.entries(next, last))
	} else {
		err = s.apply(next, last)
	}
	if err != nil || last == 0 {
		return report, err
	}
	return report, s.log.DeleteRange(first, last)
}

// Change is a change to the state: a type of entry and its body.
type Change struct {
	Type state.EntryType
	Body any
}

// Restore creates the data of a new node from a snapshot stream, with the node as
// the only voter of a new cluster. It first migrates a snapshot from below state.Floor.
// Then it applies changes to the restored state, and fails if one is refused.
func Restore(cfg Config, stream io.Reader, changes ...Change) error {
	for _, name := range []string{"state", "log", "snapshots"} {
		if _, err := os.Stat(filepath.Join(cfg.Dir, name)); err == nil {
			return fmt.Errorf("restore: %w", ErrBootstrapped)
		}
	}
	return offline(cfg, func(cfg Config, s *storage, alone raft.Configuration) error {
		if err := s.machine.Restore(stream); err != nil {
			return err
		}
		if err := migrate.Snapshot(s.machine, cfg.Now()); err != nil {
			return err
		}
		return beginEpoch(cfg, s, alone, 1, changes)
	})
}

// keyTerm is where Raft stores its term.
const keyTerm = "CurrentTerm"

// beginEpoch applies changes to the state of a node whose log is empty, and makes the result its snapshot.
func beginEpoch(cfg Config, s *storage, alone raft.Configuration, term uint64, changes []Change) error {
	if err := applyChanges(s.machine, cfg.Now(), changes); err != nil {
		return err
	}
	index, err := s.machine.BeginEpoch()
	if err != nil {
		return err
	}
	if err := s.log.SetUint64([]byte(keyTerm), term); err != nil {
		return fmt.Errorf("set term: %w", err)
	}
	_, transport := raft.NewInmemTransport(raft.ServerAddress(cfg.Addr))
	defer func() { _ = transport.Close() }()
	sink, err := s.snapshots.Create(raft.SnapshotVersionMax, index, term, alone, 1, transport)
	if err != nil {
		return fmt.Errorf("create snapshot: %w", err)
	}
	taken, err := s.machine.Snapshot()
	if err != nil {
		return errors.Join(err, sink.Cancel())
	}
	whole := &snapshot{machine: s.machine, state: taken}
	defer whole.Release()
	return whole.Persist(sink)
}

// applyChanges applies changes that are in no log. The new epoch that follows ensures that
// their indexes are not used again.
func applyChanges(m *state.Machine, now time.Time, changes []Change) error {
	for _, c := range changes {
		entry, err := state.EncodeEntry(c.Type, now, c.Body)
		if err != nil {
			return err
		}
		if err := m.Amend(entry); err != nil {
			return fmt.Errorf("amend the restored state: %w", err)
		}
	}
	return nil
}

// offline opens the files of a stopped node and passes them to do.
func offline(cfg Config, do func(cfg Config, s *storage, alone raft.Configuration) error) (err error) {
	if cfg.NodeID == "" || cfg.Addr == "" || cfg.Dir == "" {
		return errors.New("consensus needs a node id, an address and a directory")
	}
	cfg = cfg.filled()
	s, err := openStorage(cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	return do(cfg, s, raft.Configuration{Servers: []raft.Server{{
		Suffrage: raft.Voter, ID: raft.ServerID(cfg.NodeID), Address: raft.ServerAddress(cfg.Addr),
	}}})
}
