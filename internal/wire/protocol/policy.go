package protocol

// The limits of an api.PolicyReport. The replicated state enforces them, so a change needs a new level.
const (
	MaxPolicyText = 500 // bytes in each text
	MaxPolicyList = 10  // warnings, and dates

	MaxPolicyComputer = 100      // bytes in the timer's host name
	MaxSignedPolicy   = 32 << 10 // bytes in an api.SignedPolicy, with its signatures
)
