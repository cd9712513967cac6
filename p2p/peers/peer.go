package peers

import (
	"crypto/sha256"
	"net/netip"
)

// Peer is a participant of a swarm. Its certificate vouches for ID, Region and
// Node.
type Peer struct {
	ID     string
	Region string
	Node   bool
	// Site is the local network of the peer according to its tracker, or empty if it is not known. It is not part of
	// the certificate.
	Site string
	// Near is true if the peer is in the same site as this machine.
	Near bool
}

// Port is the port in every synthetic address; the BitTorrent library requires one.
const Port = 1

// Address is the synthetic address of a peer, which is all that the BitTorrent library sees: fd00::/8 (RFC 4193) and
// 120 bits of the SHA-256 of the peer's ID.
type Address struct{ At netip.AddrPort }

// AddressOf returns the first synthetic address of the peer with the given ID. After a ban it has another: see
// Registry.Address.
func AddressOf(peerID string) Address {
	sum := sha256.Sum256([]byte("redflag swarm address\x00" + peerID))
	var ip [16]byte
	ip[0] = 0xfd
	copy(ip[1:], sum[:])
	return Address{netip.AddrPortFrom(netip.AddrFrom16(ip), Port)}
}

// Network implements net.Addr.
func (Address) Network() string { return "tcp6" }

// String implements net.Addr.
func (a Address) String() string { return a.At.String() }

// ClientID returns the BitTorrent peer ID of a peer. It is derived from the ID in the certificate. Otherwise a peer
// could claim the ID of another, and the BitTorrent library would drop that peer's connection as a duplicate.
func ClientID(peerID string) [20]byte {
	sum := sha256.Sum256([]byte("redflag swarm client\x00" + peerID))
	var id [20]byte
	copy(id[copy(id[:], ClientPrefix):], sum[:])
	return id
}

// ClientPrefix names the client and its version (BEP 20).
const ClientPrefix = "-RF0001-"
