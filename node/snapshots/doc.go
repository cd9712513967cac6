// Package snapshots writes the replicated state to a snapshot file, and a backup with the node's other
// files. It restores a stopped node from either, and recovers a node whose cluster has lost its
// majority. It must never change the files of a running node, and never send the sealing key.
package snapshots
