// Package scale tests large fleets and large payloads. make bench runs the same tests at full
// size.
package scale
