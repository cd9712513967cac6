// Package idle runs whole nodes and agents on a simulated clock and a network in memory, and counts what they
// send while nothing happens.
package idle
