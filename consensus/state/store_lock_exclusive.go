//go:build !race && !benchmark

package state

import "testing"

// exclusiveReads is true in the programs that go test builds: see stateLock.
var exclusiveReads = testing.Testing()
