// Package fetch gets packages of the operating system for the package manager of this
// machine: from its own cache, from peers, or from a node, of its region if possible. It serves
// them on a local socket, at the same routes as a node.
//
// Where it pays, one machine of a site fetches a delta instead, and rebuilds the file for all.
//
// The files of a command wait for a lost link, and come from their origin only if no node delivers them over a
// link that works: wait.go decides that.
//
// It must never know a package manager, and never make that of a person wait without progress: it
// can fetch everything by itself. Deltas are the exception to both: the mirror passes
// an installed package on to pkgbase, and waits a limited time for a node or a neighbour that is at work.
package fetch
