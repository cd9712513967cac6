package api

// PatchDay is the newest set of a policy that has passed its canaries and is not stopped, with the machines that have
// enrolled or returned since.
type PatchDay struct {
	Policy  string `json:"policy"` // the name of the policy
	Set     string `json:"set"`    // the version of the patch set
	Rollout string `json:"rollout"`
	// Late lists late machines whose scan no run of the policy has seen. Unscanned lists those that have had no
	// successful scan since the set was frozen. Each has at most 1,000.
	Late      []string `json:"late,omitempty"`
	Unscanned []string `json:"unscanned,omitempty"`
}

// SeenLateRequest says that a run of a policy has seen the scans of late machines, and has rolled out any catch-up
// that they need.
type SeenLateRequest struct {
	Agents []string `json:"agents"` // the IDs of the late machines
}
