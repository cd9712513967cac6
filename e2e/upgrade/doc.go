// Package upgrade tests today's binary with the data and the binaries of released versions, and
// records a release.
package upgrade
