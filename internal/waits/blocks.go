package waits

// BlockAdvice says what an operator can do about the versions that a stopped rollout blocks.
func BlockAdvice(rolloutID string) string {
	return "see why: redflag patches sets; newer versions pass by themselves; if a policy has approved the set, name the bad package " +
		"in its except:, and the others go on; if all are good, release them: redflag rollout resume " + rolloutID
}
