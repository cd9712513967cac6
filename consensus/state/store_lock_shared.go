//go:build race || benchmark

package state

// exclusiveReads is false for benchmarks, which must measure the product's lock. It is false for the race detector too,
// which finds a write under the read lock only if readers run side by side.
const exclusiveReads = false
