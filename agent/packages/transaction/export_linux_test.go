package transaction

import "time"

// The helper is this binary again, and package installtest starts it before any test runs.
func init() {
	killAfter, longestScript = 500*time.Millisecond, 3
	busyShare = 200 // other tests leave a script little of the processor
}
