// Package uplink owns the order in which a machine sends blocks of payload to its peers. They take turns, and only a
// few blocks are in flight at a time: so requests and other short messages do not wait behind payload, and peers
// with narrow uplinks ask in time.
//
// It must never read a payload or write to a connection itself.
package uplink
