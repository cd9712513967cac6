package transaction

import "time"

// The helper is this binary again, and package installtest starts it before any test runs.
func init() { killAfter = 500 * time.Millisecond }
