// Package p2p distributes payloads by BitTorrent among machines that identify
// each other by certificate. It owns the swarm: its connections, what is fetched
// and shared, and the count of bytes by sender. Packages below it own the parts:
//
//	infodict    torrents and their info dictionaries
//	piecestore  payloads on disk
//	peers       identities, made-up addresses and sites
//	tracker     the members of swarms, on a node
//	plan        decisions without I/O: order of pieces, offers, intervals
//	requests    how many requests are outstanding, and who does not answer
//	socket      TCP connections under TLS
//	workaround  answers to defects of the BitTorrent library
//	plain       a seed and tracker for standard clients
//
// It must never decide whether a payload may be installed. It delivers the bytes
// that an info hash names.
//
// The BitTorrent library identifies peers by IP address: it bans addresses, and connects to each address once. All
// machines behind one NAT share an address. So the library gets a synthetic address for each peer, and the dialer
// maps it to the real one.
package p2p
