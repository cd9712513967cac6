package api

import "time"

// RetryRule says how often and when a failed command is retried automatically. The
// delay doubles from Base up to Limit. Each retry waits for a random part of it,
// between half and all, so that agents do not retry at the same moment.
type RetryRule struct {
	Tries int      `json:"tries" cbor:"1,keyasint"` // including the first one
	Base  Duration `json:"base" cbor:"2,keyasint"`  // the first delay
	Limit Duration `json:"limit" cbor:"3,keyasint"` // the longest delay
}

// RetryPolicy holds a rule for each failure class. A class without a rule is not
// retried.
type RetryPolicy map[ErrorClass]RetryRule

// DefaultRetries retries failures that may pass with time: a broken link, a full
// disk, a busy machine. It does not retry a wrong signature or an unknown kind.
func DefaultRetries() RetryPolicy {
	return RetryPolicy{
		ErrorNetwork: {Tries: 4, Base: Duration(time.Minute), Limit: Duration(30 * time.Minute)},
		ErrorDisk:    {Tries: 3, Base: Duration(10 * time.Minute), Limit: Duration(time.Hour)},
		ErrorInstall: {Tries: 2, Base: Duration(time.Minute), Limit: Duration(time.Minute)},
		ErrorRefused: {Tries: 6, Base: Duration(10 * time.Minute), Limit: Duration(2 * time.Hour)},
	}
}

// Validate returns a CodeInvalid error if a rule is out of range.
func (p RetryPolicy) Validate() error {
	if len(p) > 16 {
		return Errorf(CodeInvalid, "%d retry rules are too many", len(p))
	}
	for class, r := range p {
		if !ValidID(string(class)) {
			return Errorf(CodeInvalid, "%.64q is not a valid error class", string(class))
		}
		if r.Tries < 1 || r.Tries > MaxTries || r.Base < 0 || r.Limit < r.Base || r.Limit > Duration(7*24*time.Hour) {
			return Errorf(CodeInvalid, "the retry rule for %s is out of range", class).
				WithHint("use 1 to %d tries, and waits of up to a week", MaxTries)
		}
	}
	return nil
}
