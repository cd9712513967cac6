package snapshots

import (
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"

	"redflag/consensus"
	"redflag/internal/base/telemetry"
	"redflag/node/identity"
)

// Migrate makes sure that a starting node can open its replicated state. If the state is too old and the node is the only
// one of its cluster, Migrate recovers the node, which migrates a copy and keeps the original. If there are other nodes,
// it changes nothing, and returns an error that says what to do. The caller has locked the data directory.
//
// After a crash, Migrate discards the copy or, if only the last step was left, finishes the recovery.
func Migrate(dataDir, nodeID string, log hclog.Logger) error {
	r := &Recovering{Kept: keptState(dataDir), dataDir: dataDir}
	dir, fresh := filepath.Join(dataDir, "cluster"), filepath.Join(dataDir, copyName)
	if !exists(dir) && exists(fresh) {
		return r.Do()
	}
	if err := os.RemoveAll(fresh); err != nil { // it only takes up room, and the next recovery tries again
		log.Warn("unfinished copy of the database not removed", "path", fresh, telemetry.KeyError, err)
	}
	stored, err := consensus.Inspect(dir)
	if err != nil || !stored.IsOld() {
		return err
	}
	if err := stored.CheckAlone(nodeID, dataDir); err != nil {
		return err
	}
	r.Node = identity.Runtime{ID: nodeID, Mesh: stored.Nodes[0].MeshAddr}
	log.Info("migrating the database of an earlier version", "kept", r.Kept)
	if err := r.Do(); err != nil {
		return err
	}
	for _, line := range r.Report.Lines() {
		log.Warn("database migrated", "result", line, "kept", r.Kept)
	}
	return nil
}
