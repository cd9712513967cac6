package migrate

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"redflag/api"
	"redflag/consensus/state"
)

// floorRelease is the release whose log level is state.Floor.
const floorRelease = "1.2.0"

// Stored is what the data of a stopped node says about its age and its cluster.
type Stored struct {
	// Nodes has the IDs and mesh addresses of Raft's last configuration. It may be empty unless the data is old.
	Nodes []api.Node

	levels      state.StoredLevels
	old         bool
	term, index uint64 // of the last entry
}

// NewStored begins with the levels of a node's state. The caller then adds the newest snapshot and the log, unless
// IsCurrent is true already.
func NewStored(levels state.StoredLevels) Stored {
	return Stored{levels: levels, old: state.IsBelowFloor(levels.Cluster())}
}

// AddSnapshot adds the node's newest snapshot, which replaces the state if it is newer.
func (s *Stored) AddSnapshot(meta *raft.SnapshotMeta, levels state.StoredLevels) {
	if levels.Index > s.levels.Index {
		*s = NewStored(levels)
	}
	s.term, s.index = meta.Term, meta.Index
	s.setNodes(meta.Configuration)
}

// AddEntry adds the next entry of the node's log.
func (s *Stored) AddEntry(log *raft.Log) {
	if log.Index <= s.index {
		return // the snapshot has it
	}
	s.term, s.index = log.Term, log.Index
	if log.Type == raft.LogConfiguration {
		s.setNodes(raft.DecodeConfiguration(log.Data))
	}
	if log.Type == raft.LogCommand {
		s.levels.Follow(state.Entry{Index: log.Index, Data: log.Data}, nil)
		s.old = s.old || state.IsBelowFloor(s.levels.Cluster())
	}
}

func (s *Stored) setNodes(c raft.Configuration) {
	s.Nodes = nil
	for _, server := range c.Servers {
		s.Nodes = append(s.Nodes, api.Node{ID: string(server.ID), MeshAddr: string(server.Address)})
	}
}

// IsOld reports whether the data must be migrated: its state is below state.Floor, or would get there on the way through
// its log. That way begins at the first entry if the node was killed before it had ever flushed its state.
func (s *Stored) IsOld() bool { return s.old }

// IsCurrent reports whether the data is known not to be old, whatever follows in its log.
func (s *Stored) IsCurrent() bool { return !s.old && s.levels.Cluster() >= state.Floor }

// CheckAlone returns an error unless the node with old data in dataDir is the only one of its cluster, and so may
// migrate by itself. The error says what the operator must do.
func (s *Stored) CheckAlone(nodeID, dataDir string) error {
	member := slices.ContainsFunc(s.Nodes, func(n api.Node) bool { return n.ID == nodeID })
	switch {
	case member && len(s.Nodes) == 1:
		return nil
	case !member || s.levels.Node(nodeID) >= state.Floor:
		return errBehind(dataDir).WithHint("%s; or %s", howToCatchUp, howToJoinLater(nodeID, dataDir))
	}
	return api.Errorf(api.CodeConflict, "the data in %s is from before %s, and the %d nodes of its cluster cannot migrate it separately: nothing was changed", dataDir, floorRelease, len(s.Nodes)).
		WithHint("stop all nodes, and run redflag node recover on the last leader, which has the highest term and then index (here: term %d, index %d). "+
			"If you do that on another node, bring this one back afterwards: %s. "+
			"To upgrade without a pause instead, first upgrade all nodes to %s, one at a time",
			s.term, s.index, HowToRejoin(nodeID, dataDir), floorRelease)
}

// errBehind refuses old data of a node whose cluster has gone on.
func errBehind(dataDir string) *api.Error {
	return api.Errorf(api.CodeConflict, "the data in %s still has changes from before %s that this version cannot apply as the other nodes have: nothing was changed", dataDir, floorRelease)
}

// howToCatchUp says how a node gets past the old entries of a cluster that has reached state.Floor. It is no advice for a
// node whose log may name it as the only voter: such a node would elect itself.
const howToCatchUp = "run " + floorRelease + " on this node until all nodes have at least that version and this one has caught up, stop it cleanly, and upgrade it again"

// howToJoinLater says how a node avoids the old entries: once all others are upgraded, none of them sends any.
func howToJoinLater(nodeID, dataDir string) string {
	return "upgrade all other nodes first, and then " + HowToRejoin(nodeID, dataDir)
}

// HowToRejoin says how a node joins its cluster as a new one, without losing what only its data directory has.
func HowToRejoin(nodeID, dataDir string) string {
	return fmt.Sprintf("run redflag nodes remove %s, move only the directories cluster and identity out of %s, so that the node keeps its payloads and archives, "+
		"and start it with --join and a token from redflag token create --kind node", nodeID, dataDir)
}

// Explain adds what the operator must do to an error that has stopped the state because of old entries. It returns any
// other error as it is.
func Explain(err error, nodeID, dataDir string) error {
	if !errors.Is(err, state.ErrBelowFloor) {
		return err
	}
	return api.Errorf(api.CodeConflict, "this node has received changes from before %s, which this version cannot apply as the other nodes have", floorRelease).
		WithHint("%s", howToJoinLater(nodeID, dataDir))
}
