// Package cluster tests nodes that join, move, fail and are restored, and the rotation of their
// CA.
package cluster
