package consensus

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftwal "github.com/hashicorp/raft-wal"

	"redflag/consensus/state"
)

const (
	keptSnapshots = 2
	segmentSize   = 16 << 20 // of a log file, in bytes; allocated in advance
	// cachedEntries is how many of the newest entries stay in memory. An idle leader reads the last one
	// every 50 ms for each peer.
	cachedEntries = 4
)

// logStore is the Raft log and the node's votes. The interface allows another
// engine.
type logStore interface {
	raft.LogStore
	raft.StableStore
	Close() error
}

// storage is all that a node stores on disk for consensus.
type storage struct {
	log       logStore
	served    servedLog
	snapshots raft.SnapshotStore
	machine   *state.Machine
	committed committedMark
}

// openStorage opens the files of a node. The state may be behind them until catchUp.
func openStorage(cfg Config) (_ *storage, err error) {
	s := &storage{}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.close())
		}
	}()
	if s.machine, err = state.OpenFS(cfg.stateFS, filepath.Join(cfg.Dir, "state")); err != nil {
		return nil, err
	}
	dir := filepath.Join(cfg.Dir, "log")
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}
	log, err := openLog(dir, segmentSize, cfg.Logger.Named("log"))
	if err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}
	s.log = log
	s.snapshots, err = raft.NewFileSnapshotStoreWithLogger(cfg.Dir, keptSnapshots, cfg.Logger.Named("snapshot"))
	if err != nil {
		return nil, fmt.Errorf("open snapshots: %w", err)
	}
	if s.committed.File, err = os.OpenFile(filepath.Join(cfg.Dir, "committed"), os.O_RDWR|os.O_CREATE, 0o600); err != nil {
		return nil, fmt.Errorf("open commit index: %w", err)
	}
	if err := syncDirs(cfg.Dir, filepath.Dir(cfg.Dir)); err != nil {
		return nil, err
	}
	return s, nil
}

func openLog(dir string, segmentBytes int, logger hclog.Logger) (*raftwal.WAL, error) {
	return raftwal.Open(dir, raftwal.WithSegmentSize(segmentBytes), raftwal.WithSegmentFiler(newSegmentFiler(dir)), raftwal.WithLogger(logger))
}

// logRange returns the indexes of the first and the last entry of a log. Both are 0 if the log is empty.
func logRange(log raft.LogStore) (first, last uint64, err error) {
	first, errFirst := log.FirstIndex()
	last, errLast := log.LastIndex()
	if err := errors.Join(errFirst, errLast); err != nil {
		return 0, 0, fmt.Errorf("read log: %w", err)
	}
	return first, last, nil
}

// syncDirs syncs directories, so that files just created in them survive a loss of
// power.
func syncDirs(dirs ...string) error {
	for _, dir := range dirs {
		f, err := os.Open(dir)
		if err != nil {
			return fmt.Errorf("sync directory: %w", err)
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil {
			return fmt.Errorf("sync directory: %w", err)
		}
	}
	return nil
}

// catchUp brings the state to where it was when the node stopped.
func (s *storage) catchUp() error {
	next, err := s.restoreNewest()
	if err != nil {
		return err
	}
	if state.IsBelowFloor(s.machine.Level()) {
		return state.ErrBelowFloor
	}
	return s.replay(next)
}

// restoreNewest makes sure that the state includes the newest snapshot. It returns the index with which the log continues.
func (s *storage) restoreNewest() (next uint64, err error) {
	list, err := s.snapshots.List()
	if err != nil {
		return 0, fmt.Errorf("list snapshots: %w", err)
	}
	if len(list) == 0 {
		return s.machine.Applied() + 1, nil
	}
	err = s.restore(list[0])
	return max(s.machine.Applied(), list[0].Index) + 1, err
}

// restore restores the newest snapshot if the state is older: the log entries
// before the snapshot are gone, and Raft is configured not to restore on start.
func (s *storage) restore(newest *raft.SnapshotMeta) error {
	// Raft's index of a snapshot also counts entries that the state never sees, so
	// a state that is up to date can look older. The stream holds the state's own
	// index.
	if s.machine.Applied() >= newest.Index {
		return nil
	}
	newer, err := s.isNewer(newest.ID)
	if err != nil || !newer {
		return err
	}
	_, stream, err := s.snapshots.Open(newest.ID)
	if err != nil {
		return fmt.Errorf("open snapshot: %w", err)
	}
	return errors.Join(s.machine.Restore(stream), stream.Close())
}

func (s *storage) isNewer(id string) (bool, error) {
	_, stream, err := s.snapshots.Open(id)
	if err != nil {
		return false, fmt.Errorf("open snapshot: %w", err)
	}
	index, err := state.SnapshotIndex(stream)
	return index > s.machine.Applied(), errors.Join(err, stream.Close())
}

func (s *storage) close() error {
	var errs []error
	if s.machine != nil {
		errs = append(errs, s.machine.Close())
	}
	if s.log != nil {
		errs = append(errs, s.log.Close())
	}
	if s.committed.File != nil {
		errs = append(errs, s.committed.Close())
	}
	return errors.Join(errs...)
}
