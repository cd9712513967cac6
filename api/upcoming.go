package api

import "time"

// Upcoming lists the changes that machines have ahead of them.
type Upcoming struct {
	From  time.Time `json:"from"`  // the start of the period
	Until time.Time `json:"until"` // the end of the period
	// Changes are those that can begin before Until, the earliest first, and Later counts the others.
	Changes []UpcomingChange `json:"changes"`
	Later   int              `json:"later"`
	// Stopped are those that wait for a person.
	Stopped []UpcomingChange `json:"stopped"`
	// Policies are the standing policies for these machines, however far away their next dates are.
	Policies []PolicyStatus `json:"policies,omitempty"`
}

// UpcomingChange is what one rollout does to those machines of a site that wait for the same.
type UpcomingChange struct {
	// At is the earliest time of the change. It is zero for one that waits for a person.
	At time.Time `json:"at,omitzero"`
	// DependsOn has those of "download", "gate", "hold", "link", "setting" (one that expires), "turn" and "wave" that can
	// make it later. Without any, it begins at that time.
	DependsOn []string `json:"depends_on,omitempty"`
	// Wait is nil for a change or a download that is under way.
	Wait     *Wait  `json:"wait,omitempty"`
	Site     string `json:"site"`
	Rollout  string `json:"rollout"`
	Kind     Kind   `json:"kind"`
	Artifact string `json:"artifact,omitempty"`
	Version  string `json:"version,omitempty"`
	// Restarts says whether the machines restart, where they allow it.
	Restarts RebootPolicy `json:"restarts"`
	Agents   []string     `json:"agents"` // IDs of the machines
}

// WaveForecast says when a wave of a rollout can begin at the earliest.
type WaveForecast struct {
	Machines  int       `json:"machines"`
	NotBefore time.Time `json:"not_before,omitzero"` // zero for never
}
