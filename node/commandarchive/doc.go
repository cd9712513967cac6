// Package commandarchive keeps finished commands on a node's disk, even after the replicated
// state has deleted them.
//
// It is an SQLite file of limited size: when it is full, the oldest commands are
// deleted. It must never be used to decide anything: its commands are finished, and
// other nodes may have more of them.
package commandarchive
