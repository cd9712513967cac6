package api

import "time"

// Assignment says which version of an artifact the agents of a selector shall have. A rollout
// leaves it behind; it holds until a newer rollout replaces it or an operator removes it.
type Assignment struct {
	Artifact  string    `json:"artifact"`
	Version   string    `json:"version"`
	Selector  Selector  `json:"selector"`
	Rollout   string    `json:"rollout"`
	CreatedBy string    `json:"created_by,omitempty"`
	Since     time.Time `json:"since"` // when the version was assigned
	// Complete means that all waves of the rollout have opened. From then on the assignment
	// is also for agents that match the selector later.
	Complete bool `json:"complete"`
	// Agents is the number of agents to which it applies. Of those that are online, Current
	// have the version and Differing do not.
	Agents    int `json:"agents"`
	Current   int `json:"current"`
	Differing int `json:"differing"`
}

// Desired compares an assignment with what one agent has installed.
type Desired struct {
	Assignment
	Installed string `json:"installed,omitempty"`
	// Damaged means that files of the installed version are missing or changed, or that its
	// install has not succeeded.
	Damaged bool `json:"damaged,omitempty"`
	// DiffersSince is when the agent's node first saw that the version is missing.
	DiffersSince time.Time `json:"differs_since,omitzero"`
	// Due means that the agent gets a command for the version with its next poll. Otherwise
	// Command is the unfinished or failed command, if there is one, and Reason says why the
	// agent does not have the version yet.
	Due bool `json:"due,omitempty"`
	// Undo means that the installed version was rolled back, so the agent must roll it back too.
	Undo    bool   `json:"undo,omitempty"`
	Failed  bool   `json:"failed,omitempty"`  // whether the command for the version has failed
	Command string `json:"command,omitempty"` // the ID of the unfinished or failed command
	Reason  string `json:"reason,omitempty"`
	// Exempt means that the machine does not need an assigned version of the agent, and Reason says why.
	Exempt bool `json:"exempt,omitempty"`
	// Wait is that of Command, or says why the agent gets none.
	Wait *Wait `json:"wait,omitempty"`
}

// Drift is an artifact of which an agent does not have the assigned version, or did not have
// it recently.
type Drift struct {
	Artifact string `json:"artifact"`
	// Rollout is the one that has assigned the version. It is empty for a version that has to be rolled back.
	Rollout string    `json:"rollout,omitempty"`
	Since   time.Time `json:"since,omitzero"` // zero if the agent has the version again
	// Tries counts the follow-ups so far. The next one is not before Next.
	Tries int       `json:"tries,omitempty"`
	Next  time.Time `json:"next,omitzero"`
}

// Differs reports whether the agent needs the assigned version, and does not have it.
func (d *Desired) Differs() bool { return !d.Exempt && (d.Installed != d.Version || d.Damaged) }
