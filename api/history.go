package api

import "time"

// MachineChange is an entry in the history of a machine: a command, or packages that have changed otherwise.
type MachineChange struct {
	// At is when the command finished, or when the list of packages that shows the change arrived.
	At time.Time `json:"at"`
	// Since is when the list before it arrived. It is set only without a Command.
	Since time.Time `json:"since,omitzero"`
	// Command is the ID of the command, or empty if no command explains the change.
	Command  string `json:"command,omitempty"`
	Kind     Kind   `json:"kind,omitempty"`
	Artifact string `json:"artifact,omitempty"`
	// Version is for people. For a rollback it is the version that the machine has returned to, if that is known.
	Version string `json:"version,omitempty"`
	State   State  `json:"state,omitempty"`
	// Packages are sorted by name. More counts those that are left out.
	Packages []ChangedPackage `json:"packages,omitempty"`
	More     int              `json:"more,omitempty"`
}

// ChangedPackage is a package, image or payload whose version has changed on a machine.
type ChangedPackage struct {
	Name string `json:"name"`
	Arch string `json:"arch,omitempty"`
	From string `json:"from,omitempty"` // empty if the package is new
	To   string `json:"to,omitempty"`   // empty if the package was removed
}
