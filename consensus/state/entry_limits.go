package state

import (
	"time"

	"redflag/api"
)

// Limits that decide whether an entry is valid. Every node must reach the same decision, even for old
// entries, so a limit may only change together with the level (see entry_levels.go). The limits in package
// api apply to requests: they can be lower, and raising them has no effect here.
const (
	maxID           = 128 // bytes in an ID or a name
	maxLabels       = 64
	maxSettingValue = 4 << 10 // bytes
	maxDeltas       = 32      // deltas that lead to one version
	maxUpdates      = 512     // package updates in one inventory

	maxSetBytes    = 16 << 20
	maxSetPackages = 20_000
	maxSetIndexes  = 256

	maxTokenUses = 100_000
	minTokenLife = time.Minute
	maxTokenLife = 366 * 24 * time.Hour

	maxWaves      = 64
	maxWindows    = 16
	maxSelected   = 1 << 16 // agents that a selector names
	minRolloutAge = time.Second
	maxTimeout    = 30 * 24 * time.Hour
	maxExpiry     = 400 * 24 * time.Hour
)

func errOutOfRange(what string) error { return api.Errorf(api.CodeInvalid, "%s is out of range", what) }

// checkID returns a CodeInvalid error if s is too long or is not a valid ID. what names the kind of ID in the error.
func checkID(what, s string) error {
	if len(s) > maxID {
		return errOutOfRange("the length of the " + what)
	}
	return api.CheckID(what, s)
}

func checkLabels(labels map[string]string) error {
	if len(labels) > maxLabels {
		return errOutOfRange("the number of labels")
	}
	for k, v := range labels {
		if len(k) > maxID || len(v) > maxID {
			return errOutOfRange("the length of a label")
		}
	}
	return api.CheckLabels(labels)
}

func checkToken(r *api.CreateTokenRequest) error {
	if ttl := time.Duration(r.TTL); r.Seats < 1 || r.Seats > maxTokenUses || ttl < minTokenLife || ttl > maxTokenLife {
		return errOutOfRange("the number of uses or the lifetime of the token")
	}
	return r.Validate()
}

// checkRollout checks a rollout against the limits. It does not check the names of time zones, because the known
// zones depend on the operating system.
func checkRollout(r *api.CreateRolloutRequest) error {
	p := &r.Plan
	if len(p.Waves) > maxWaves || len(p.RegionOrder) > maxWaves || len(p.Windows) > maxWindows || len(r.Selector.Agents) > maxSelected {
		return errOutOfRange("the length of a list of the rollout")
	}
	within := func(d api.Duration, most time.Duration) bool {
		return d == 0 || (time.Duration(d) >= minRolloutAge && time.Duration(d) <= most)
	}
	if !within(p.Timeout, maxTimeout) || !within(p.Expiry, maxExpiry) {
		return errOutOfRange("a time of the rollout")
	}
	if err := checkID("rollout id", r.ID); err != nil {
		return err
	}
	return r.ValidateForm()
}
