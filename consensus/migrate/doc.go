// Package migrate opens the replicated state that releases before 1.2.0 have stored.
//
// The state applies entries only at two levels, state.Floor and state.Level. Older data is migrated once, offline: its
// rows are converted, and the entries that are only in the log (the tail) are applied with today's rules. This package
// decides whether data is that old, runs these two steps, and says what an operator must do if a node cannot run them
// by itself. The conversions need the state's rows, so they are in the files stored_*.go of package state.
//
// It must never run on more than one node of a cluster: each node has stopped at another entry, so their results would
// differ. It must never run on the original either. Its callers work on a copy, and begin an epoch afterwards.
package migrate
