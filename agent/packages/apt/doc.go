// Package apt is the package manager of Debian: it scans, and installs patch sets. It also has
// a transport that apt starts instead of its own.
// That gets files from the agent of the machine. What the agent cannot
// provide at once, apt's own transport fetches.
//
// It must never tell apt the hash of a file: apt would believe that and not check the file.
package apt
