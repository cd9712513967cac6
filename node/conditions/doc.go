// Package conditions decides whether each machine is all right, see api.Condition. Every view shows its answer.
//
// The facts come from the replicated state and the compliance history, so all nodes give the same answer. It must
// never call a machine up to date without a recent scan that shows it, and never find a problem by itself that another
// part has found: the events say which machines are silent, and the state says which are unhealthy.
package conditions
