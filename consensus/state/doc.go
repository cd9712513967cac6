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
// All rules share one transaction, so they are in one package. The name of a file begins with its subject.
// Files that begin with stored_ read and convert what earlier releases have stored.
//
// # Terms
//
//   - An ordinal is the number that an agent gets at enrolment. Sets of agents are bitmaps of ordinals.
//   - A level is a log level of the log. The cluster uses a level once all of its nodes support it.
//   - A scope is the selector of the machines that an operator may change.
//   - An assignment records which version the machines of a rollout should have, also after the rollout has ended.
//   - A follow-up is a rollout that brings an assigned version to machines that come later.
//   - A soak is the time for which a machine must stay healthy before its success counts.
//   - A turn is a slot under a concurrency limit, such as one machine of a site at a time.
//   - A block keeps the suspect package versions of a stopped patch set from being installed by any set.
//
// # Rollouts
//
// A rollout sends one command to each of its machines, in waves.
//
//   - Whether a machine may begin: rollout_verdict.go. Start here.
//   - Which version a machine shall have: rollout_assignment.go, rollout_follow_up.go, rollout_desired.go.
//   - Pauses, halts and aborts: rollout_switch.go, rollout_halt.go, rollout_version.go, and rollout_tally.go for late machines.
//   - Which machines go first: rollout_waves.go, rollout_offline.go, rollout_make_way.go, rollout_stand_ins.go.
//   - What counts as a success: rollout_evidence.go, rollout_proof.go, rollout_absent.go.
//   - One machine of a site at a time: rollout_turns.go, rollout_broken.go.
//   - Rollbacks: rollout_rollback.go, rollout_rollback_selected.go, rollout_rollback_at_once.go, rollout_undone.go.
//   - The life of a command: command_lease.go, command_announce.go, command_reports.go, rollout_expiry.go,
//     rollout_history.go.
//
// # Patching
//
//   - What machines lack: scan_inventory.go, scan_shared.go.
//   - What a set contains, and where it applies: patch_set.go, patch_release.go, rollout_sets.go.
//   - Versions that must go no further: patch_block.go, patch_suspects.go.
//   - Machines that have missed patch days: patch_catch_up.go.
//
// # Members and trust
//
//   - Who may propose an entry: auth_requests.go for operators, auth_claims.go for nodes.
//   - Members: member_node.go, member_agent.go, member_token.go, member_operator.go, signin_entries.go.
//   - Keys and signed metadata: trust_ca.go, trust_metadata.go, trust_artifact.go.
//   - Settings, events and the audit log: settings_store.go, event_record.go, audit_log.go.
//
// # Storage
//
//   - Entries, and the levels that keep nodes of different versions compatible: entry.go, entry_levels.go.
//   - Transactions, keys, rows, and the index in memory: store_tx.go, store_keys.go, store_rows.go, store_index.go.
//   - The lock, which a reader must not take twice: store_lock.go.
//   - The migration of older data, which package migrate runs: stored_migrate.go, stored_tail.go, stored_levels.go.
//   - Snapshots and backups: snapshot.go, snapshot_restore.go, snapshot_after_restore.go.
package state
