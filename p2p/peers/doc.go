// Package peers owns the identities of a swarm: which certificate a peer has, which synthetic address the BitTorrent
// library sees for it, where it listens and in which local network it is.
//
// It must never open a connection.
package peers
