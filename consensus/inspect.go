package consensus

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"redflag/consensus/migrate"
	"redflag/consensus/state"
)

// Inspect finds out whether the data of a stopped node must be migrated. dir is Config.Dir, and may be missing. Inspect
// changes no data. It reads the snapshot and the log only if the state alone does not tell.
func Inspect(dir string) (migrate.Stored, error) {
	levels, err := state.ReadLevels(filepath.Join(dir, "state"))
	stored := migrate.NewStored(levels)
	if err != nil || stored.IsCurrent() {
		return stored, err
	}
	if _, err := os.Stat(filepath.Join(dir, "log")); errors.Is(err, fs.ErrNotExist) {
		return stored, nil
	}
	if err := inspectSnapshot(dir, &stored); err != nil {
		return stored, fmt.Errorf("read snapshot: %w", err)
	}
	err = inspectLog(filepath.Join(dir, "log"), &stored)
	return stored, err
}

func inspectSnapshot(dir string, stored *migrate.Stored) error {
	store, err := raft.NewFileSnapshotStoreWithLogger(dir, keptSnapshots, hclog.NewNullLogger())
	if err != nil {
		return err
	}
	list, err := store.List()
	if err != nil || len(list) == 0 {
		return err
	}
	meta, stream, err := store.Open(list[0].ID)
	if err != nil {
		return err
	}
	levels, err := state.SnapshotLevels(stream)
	stored.AddSnapshot(meta, levels)
	return errors.Join(err, stream.Close())
}

func inspectLog(dir string, stored *migrate.Stored) (err error) {
	log, err := openLog(dir, segmentSize, hclog.NewNullLogger())
	if err != nil {
		return fmt.Errorf("open log: %w", err)
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	first, last, err := logRange(log)
	if err != nil {
		return err
	}
	for index := max(first, 1); index <= last; index++ {
		var entry raft.Log
		if err := log.GetLog(index, &entry); err != nil {
			return fmt.Errorf("read entry %d: %w", index, err)
		}
		stored.AddEntry(&entry)
	}
	return nil
}
