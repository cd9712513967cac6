package nodes

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"redflag/api"
	"redflag/internal/base/durable"
)

const (
	// FileLastPoll is the name of the file in the data directory.
	FileLastPoll = "last-poll.json"
	// maxNodes bounds the list of nodes.
	maxNodes    = 256
	maxLastPoll = 1 << 20
)

// LastPoll is what the agent keeps on disk from its last poll. With the node list it can
// restart when none of the configured nodes is up, and with the settings a download has
// its bandwidth limit from the start.
type LastPoll struct {
	Nodes    []api.NodeAddr    `json:"nodes"`
	Settings api.AgentSettings `json:"settings"`
	// StartSpread comes from api.PollResponse.
	StartSpread api.Duration `json:"start_spread,omitempty"`
}

// LoadLastPoll reads the file from the data directory. The file may be missing. The
// caller can ignore an error, because the next poll writes the file again.
func LoadLastPoll(dataDir string) (LastPoll, error) {
	var l LastPoll
	err := durable.ReadJSON(filepath.Join(dataDir, FileLastPoll), maxLastPoll, &l)
	if errors.Is(err, fs.ErrNotExist) {
		err = durable.ReadJSON(filepath.Join(dataDir, FileLearnt), maxLastPoll, &l)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return LastPoll{}, fmt.Errorf("read last poll: %w", err)
	}
	return l, nil
}

// Save writes the file into the data directory.
func (l LastPoll) Save(dataDir string) error {
	if err := durable.WriteJSON(filepath.Join(dataDir, FileLastPoll), l); err != nil {
		return fmt.Errorf("write last poll: %w", err)
	}
	return nil
}
