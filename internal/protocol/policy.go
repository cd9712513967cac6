package protocol

// LevelPolicies is the cluster level from which runs report their policies.
const LevelPolicies = 12

// The limits of an api.PolicyReport. The replicated state enforces them, so a change needs a new level.
const (
	MaxPolicyText = 500 // bytes in each text
	MaxPolicyList = 10  // warnings, and dates
)
