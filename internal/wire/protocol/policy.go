package protocol

// LevelPolicies is the cluster level from which runs report their policies.
const LevelPolicies = 12

// LevelWholePolicies is the cluster level from which a report has the policy's file and its timer, and a policy can be
// paused and removed.
const LevelWholePolicies = 13

// The limits of an api.PolicyReport. The replicated state enforces them, so a change needs a new level.
const (
	MaxPolicyText = 500 // bytes in each text
	MaxPolicyList = 10  // warnings, and dates

	MaxPolicyComputer = 100      // bytes in the timer's host name
	MaxSignedPolicy   = 32 << 10 // bytes in an api.SignedPolicy, with its signatures
)
