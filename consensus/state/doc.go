// Package state is the replicated state machine: the data that all nodes of a
// cluster share, stored as rows in Pebble and changed by one log entry after
// another.
//
// It owns the format of log entries, rows and snapshots, and the rules of every
// change. The same entries in the same order produce the same rows on every node,
// byte for byte. Therefore it must never read a clock, use random values, log,
// start a goroutine or know Raft: entries carry the time and any random values.
//
// The Raft log makes changes durable; the store has no write-ahead log of its own.
// After a crash the store is at an earlier applied index, consistent as a whole,
// and the log is replayed from there. Flush makes the current state durable.
//
// All rules share one transaction, so they are in one package. The prefix of a file names its group:
//
//   - entry_: the entry types and what each changes; their levels, limits and results
//   - auth_: who may propose an entry, and the entries derived from operators' requests
//   - rollout_: assignments with their switch, waves, turns, commands, rollbacks and history, which several entry types change
//   - patch_: the contents of patch sets, blocked versions, releases, and catch-ups for late machines
//   - scan_: the results of scans, and the parts that many machines share
//   - read_: queries
//   - store_: the Machine with its transactions, keys, rows and indexes in memory
//   - snapshot_: writing, inspecting and restoring snapshots
package state
