package approvals

import (
	"time"

	"redflag/api"
	"redflag/policy"
)

// Fix says which machines lack a fix, and what brings it to them.
type Fix struct {
	// Selected counts all machines, and Machines has those that the fix concerns.
	Selected int                  `json:"selected"`
	Machines []*policy.FixMachine `json:"machines"`
	// Unmanaged names the machines that were not checked.
	Unmanaged   []string  `json:"unmanaged,omitempty"`
	OldestLists time.Time `json:"oldest_lists,omitzero"`

	Steps    []FixStep `json:"steps"`
	Problems []string  `json:"problems"`
	// Fixed says that no machine lacks the fix, has yet to restart, or is unknown.
	Fixed bool `json:"fixed"`
}

// FixStep is one rollout of a fix. Its rules are in the words of "redflag patches fix".
type FixStep struct {
	Rollout string   `json:"rollout"`
	Kind    api.Kind `json:"kind"`
	Agents  []string `json:"agents"`
	// Packages is empty for a reboot, and for a rollout that exists already. Signs says that their set has to be signed.
	Packages []api.PatchPackage `json:"packages,omitempty"`
	Signs    bool               `json:"signs,omitempty"`
	// After has the rollouts that must succeed first.
	After []string `json:"after,omitempty"`

	Rules  string `json:"rules"`
	Order  string `json:"order"`
	Checks string `json:"checks,omitempty"`
	Reboot string `json:"reboot,omitempty"`
}
