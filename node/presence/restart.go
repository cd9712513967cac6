package presence

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"redflag/api"
	"redflag/internal/base/durable"
)

const (
	// fileSaved holds the last polls while the node restarts.
	fileSaved = "presence.json"
	maxSaved  = 1 << 30
	// restartTime is the longest downtime after which the saved polls are still meaningful.
	// After a longer downtime, all agents would look silent.
	restartTime = 2 * time.Minute
)

type saved struct {
	At     time.Time                `json:"at"`
	Polls  map[string]*api.Presence `json:"polls"`
	Misses map[string]miss          `json:"misses,omitempty"`
}

// Save writes the last polls for Load, if this is the cluster's only node. Otherwise its agents move to
// other nodes, and would be counted twice.
func (g *Registry) Save() error {
	if len(g.replica.State().Nodes()) != 1 {
		return nil
	}
	return durable.WriteJSON(g.replica.Path(fileSaved), saved{At: time.Now(), Polls: g.Here(), Misses: g.misses.all()})
}

// Load reads and deletes what Save has written, so that agents do not look silent after a restart of
// their node. Call it before the first poll.
func (g *Registry) Load() error {
	path := g.replica.Path(fileSaved)
	var s saved
	err := durable.ReadJSON(path, maxSaved, &s)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err = errors.Join(err, os.Remove(path)); err != nil {
		return fmt.Errorf("load last polls: %w", err)
	}
	if time.Since(s.At).Abs() > restartTime {
		return nil
	}
	for _, p := range s.Polls {
		if p != nil {
			g.last.put(p)
			g.misses.set(p.AgentID, s.Misses[p.AgentID])
		}
	}
	return nil
}
