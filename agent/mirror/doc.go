// Package mirror gets packages of the operating system for the package manager of this
// machine: from its own cache, from peers, or from a node of the region. It serves them on
// a local socket, at the same routes as a node.
//
// Where it pays, one machine of a site fetches a delta instead, and rebuilds the file for all.
//
// It must never know a package manager, and never make one wait without progress: the
// package manager can fetch everything by itself. Deltas are the exception to both: the mirror passes
// an installed package on to pkgbase, and waits a limited time for a node or a neighbour that is at work.
package mirror
