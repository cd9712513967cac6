// Package apt drives Debian's package manager: it scans, and installs patch sets. It also provides
// a transport that apt starts instead of its own.
// This transport gets files from the machine's agent. apt's own transport fetches the files
// that the agent cannot provide immediately.
//
// It must never tell apt the hash of a file: apt would believe that and not check the file.
package apt
