package agent

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"redflag/agent/cluster/nodes"
	"redflag/agent/fetch/link"
	"redflag/agent/fetch/swarm"
	"redflag/internal/net/meter"
)

// ResetIdentity removes from a data directory what makes the machine a member of the cluster:
// key, certificate, trusted metadata and the journal of commands. The next start enrols it as a
// new agent. Payloads and installed versions stay. The agent must not be running.
func ResetIdentity(dataDir string) error {
	unlock, err := lockDir(dataDir)
	if err != nil {
		return err
	}
	defer unlock()
	// The identity goes last: after an interruption the command can be repeated.
	var errs []error
	for _, name := range []string{"journal.db", nodes.FileLastPoll, nodes.FileLearnt, nodes.FileUnlisted, link.File, meter.File, swarm.UnreachableFile, "clock.json", "trust", "identity"} {
		if err := os.RemoveAll(filepath.Join(dataDir, name)); err != nil {
			errs = append(errs, fmt.Errorf("reset identity: %w", err))
		}
	}
	return errors.Join(errs...)
}
