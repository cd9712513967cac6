package journal

import (
	"fmt"
	"strings"

	bolt "go.etcd.io/bbolt"

	"redflag/agent/host/workloads"
	"redflag/api"
)

// A repair is a rollback that the agent orders itself. No node knows its command, so nothing is reported under its ID.

// Suffixes of the ID of a repair, after that of the command which it undoes. No ID from a node has a slash.
const (
	suffixRepair = "/repair"
	suffixKernel = "/repair-kernel"
)

// Repair is the part of an Entry that only a repair has.
type Repair struct {
	// Of is the command that has installed the update. Problem is why it has failed its soak, or empty if it had none.
	Of      string `json:"of"`
	Problem string `json:"problem,omitempty"`
	// Victims has what has died.
	Victims *workloads.Record `json:"victims"`
	// Removes means that the update was a first install, so that there is no version to return to.
	Removes bool `json:"removes,omitempty"`
	// Kernel means that an earlier rollback has left only the kernel, whose reboot waits for the maintenance window.
	Kernel bool `json:"kernel,omitempty"`
	// Outcome says what the repair has done, and whether that has helped.
	Outcome string `json:"outcome,omitempty"`
	// Reported means that a node has received the outcome.
	Reported bool `json:"reported,omitempty"`
}

// ID returns the ID of the repair's command.
func (r *Repair) ID() string {
	if r.Kernel {
		return r.Of + suffixKernel
	}
	return r.Of + suffixRepair
}

// IsRepair reports whether an ID is that of a repair.
func IsRepair(commandID string) bool {
	return strings.HasSuffix(commandID, suffixRepair) || strings.HasSuffix(commandID, suffixKernel)
}

// Repairs returns the entries of the repairs of a command, in the order in which they run.
func (j *Journal) Repairs(commandID string) (all []*Entry, err error) {
	for _, suffix := range []string{suffixRepair, suffixKernel} {
		e, err := j.Get(commandID + suffix)
		if err != nil {
			return nil, err
		}
		if e != nil {
			all = append(all, e)
		}
	}
	return all, nil
}

// AddRepair stores the command of a repair, unless the journal has it already.
func (j *Journal) AddRepair(cmd api.Command, r Repair) error {
	cmd.ID = r.ID()
	err := j.write(func(tx *bolt.Tx) error {
		if known, err := getEntry(tx, cmd.ID); known != nil || err != nil {
			return err
		}
		return add(tx, &Entry{Command: cmd, Repair: &r})
	})
	if err != nil {
		return fmt.Errorf("journal repair %s: %w", cmd.ID, err)
	}
	return nil
}
