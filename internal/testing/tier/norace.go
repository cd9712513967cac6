//go:build !race

package tier

// Race is true if the race detector is on.
const Race = false
