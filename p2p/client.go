package p2p

import (
	"log/slog"
	"time"

	"github.com/anacrolix/torrent"
	"github.com/anacrolix/torrent/metainfo"
	pp "github.com/anacrolix/torrent/peer_protocol"
	"golang.org/x/time/rate"

	"redflag/api"
	"redflag/p2p/peers"
	"redflag/p2p/requests"
	"redflag/p2p/workaround"
)

const (
	// falseInfoPenalty is how long a peer is refused after it has sent a false info dictionary. It is short, because
	// several peers may have sent parts of the dictionary, and the wrong one may be blamed.
	falseInfoPenalty = time.Minute
	// maxPeers limits the connections of one torrent.
	maxPeers = 50
	// uploadBuffer limits the payload that waits to be sent to one peer, in bytes.
	uploadBuffer = 256 << 10
)

// clientConfig returns the configuration of the BitTorrent library. It turns off the library's own sockets, DHT,
// trackers and webseeds, so that all connections and peers come from this package.
func (s *Swarm) clientConfig() *torrent.ClientConfig {
	self := peers.AddressOf(s.cfg.Self.ID)
	id := peers.ClientID(s.cfg.Self.ID)

	c := torrent.NewDefaultClientConfig()
	c.DisableTCP = true
	c.DisableUTP = true
	c.NoDHT = true
	c.DisablePEX = true
	c.DisableTrackers = true
	c.DisableWebtorrent = true
	c.DisableWebseeds = true
	c.NoDefaultPortForwarding = true
	// TLS encrypts the stream already. Without this setting the BitTorrent library dials every peer twice.
	c.HeaderObfuscationPolicy = torrent.HeaderObfuscationPolicy{RequirePreferred: true, Preferred: false}

	c.PeerID = string(id[:])
	c.Bep20 = peers.ClientPrefix
	c.ExtendedHandshakeClientVersion = "redflag"
	c.PublicIp6 = self.At.Addr().AsSlice()
	c.DropDuplicatePeerIds = true
	// Otherwise a leecher stops uploading once it has sent a little more than it
	// has received.
	c.Seed = true
	c.DefaultStorage = s.store

	c.EstablishedConnsPerTorrent = maxPeers
	c.HalfOpenConnsPerTorrent = maxPeers / 2
	c.DialRateLimiter = rate.NewLimiter(maxPeers, maxPeers)
	c.HandshakesTimeout = slowestHandshake
	c.NominalDialTimeout = slowestHandshake
	c.MaxAllocPeerRequestDataPerConn = uploadBuffer
	c.Slogger = slog.New(libraryLog{s.log.Named("torrent")})
	workaround.Configure(c)

	c.Callbacks.ReadMessage = s.onMessage
	c.Callbacks.PeerConnClosed = s.onPeerClosed
	c.Callbacks.ReadExtendedHandshake = s.onExtendedHandshake
	c.Callbacks.PeerConnAdded = append(c.Callbacks.PeerConnAdded, s.onPeerAdded)
	c.Callbacks.PeerConnReadExtensionMessage = append(c.Callbacks.PeerConnReadExtensionMessage, s.onExtensionMessage)
	c.Callbacks.SentRequest = append(c.Callbacks.SentRequest, s.onRequestSent)
	c.Callbacks.DeletedRequest = append(c.Callbacks.DeletedRequest, s.onRequestDeleted)
	c.Callbacks.ReceivedUsefulData = append(c.Callbacks.ReceivedUsefulData, s.onBlock)
	return c
}

// The callbacks below run while the BitTorrent library holds its lock. A callback may take a lock only if no code
// takes another lock while holding that one. A callback must not call a library function that takes the library's
// lock.

func (s *Swarm) onPeerAdded(c *torrent.PeerConn) {
	c.LocalLtepProtocolMap = &workaround.Extensions
	if sh := s.share(c.Torrent().InfoHash()); sh != nil {
		sh.guard.Add(c)
	}
}

// onExtendedHandshake removes unchecked values from a peer's extended handshake (BEP 10), and limits the number of
// requests that are sent to the peer at a time.
func (s *Swarm) onExtendedHandshake(c *torrent.PeerConn, m *pp.ExtendedHandshakeMessage) {
	sh := s.share(c.Torrent().InfoHash())
	infoSize := 0
	if sh != nil {
		infoSize = sh.infoSize
	}
	workaround.TrimHandshake(m, infoSize)
	if sh != nil {
		sh.onSiteExtension(c, m.M[workaround.ExtensionSite])
	}
	limit := requests.MaxPerPeer
	if sh != nil {
		limit = sh.initialRequestLimit(c)
	}
	if m.Reqq <= 0 || m.Reqq > limit {
		m.Reqq = limit
	}
}

// initialRequestLimit returns how many requests a new connection may have outstanding.
func (sh *share) initialRequestLimit(pc *torrent.PeerConn) int {
	c := sh.connOf(&pc.Peer)
	switch {
	case c == nil, c.isDistantNode():
		return requests.MinAhead
	case c.peer.Region == sh.s.cfg.Self.Region:
		return sh.window.Add(pc, sh.s.requestBudget())
	}
	return requests.MaxPerPeer
}

// requestBudget returns how many blocks may be requested from all peers of the
// region together.
func (s *Swarm) requestBudget() int {
	if s.cfg.Download == nil {
		return requests.Budget(api.Unlimited)
	}
	return requests.Budget(s.cfg.Download.Rate())
}

func (s *Swarm) onPeerClosed(c *torrent.PeerConn) {
	if t := c.Torrent(); t != nil {
		if sh := s.share(t.InfoHash()); sh != nil {
			sh.window.Remove(c, s.requestBudget())
			sh.stalls.Forget(c.RemoteAddr.String())
			sh.guard.Remove(c)
		}
	}
}

// onExtensionMessage remembers which peer sent a part of the info dictionary
// last.
func (s *Swarm) onExtensionMessage(e torrent.PeerConnReadExtensionMessageEvent) {
	sh := s.share(e.PeerConn.Torrent().InfoHash())
	if sh == nil { // the torrent is being removed
		return
	}
	if !sh.guard.AllowExtension(e) {
		return
	}
	switch e.ExtensionNumber {
	case pp.HandshakeExtendedID:
	case workaround.NumberSite:
		sh.onSiteMessage(e.PeerConn, e.Payload)
	default:
		sh.infoFrom.Store(e.PeerConn.RemoteAddr.String())
	}
}

// onBlock updates the statistics and the request window after a block has arrived that this machine did not have.
func (s *Swarm) onBlock(e torrent.ReceivedUsefulDataEvent) {
	sh := s.share(e.Peer.Torrent().InfoHash())
	peer, known := s.registry.Identity(e.Peer.RemoteAddr.String())
	if sh != nil {
		sh.stalls.BlockReceived(e.Peer.RemoteAddr.String())
		from, _ := e.Peer.TryAsPeerConn()
		sh.window.BlockArrived(from, time.Now(), s.requestBudget())
		if d := sh.conns.division; d != nil && peer.Near {
			d.NeighbourSent()
		}
		if !peer.Near {
			sh.onBlockFromOutside(e.Peer)
		}
	}
	if sh != nil && known {
		sh.ledger.addReceived(e.Message.Index.Int(), peer, int64(len(e.Message.Piece)))
	}
}

// onBlockFromOutside records that a peer outside this machine's site has delivered a block, and requests more if
// that peer is a distant node.
func (sh *share) onBlockFromOutside(from *torrent.Peer) {
	c := sh.connOf(from)
	if c == nil {
		return
	}
	if d := sh.conns.division; d != nil {
		d.RecordDelivery(c)
	}
	if pc, ok := from.TryAsPeerConn(); ok && c.isDistantNode() {
		c.refillRequests(pc)
	}
}

// onBadInfo handles an info dictionary that does not match its info hash. It refuses the last sender for a while,
// and signals Fetch to open the torrent again. The BitTorrent library closes the sender's connection.
func (s *Swarm) onBadInfo(h metainfo.Hash) {
	sh := s.share(h)
	if sh == nil {
		return
	}
	from, _ := sh.infoFrom.Load().(string)
	if peer, ok := s.registry.Identity(from); ok {
		s.registry.Refuse(peer.ID, falseInfoPenalty)
		s.log.Warn("peer sent a false info dictionary", keyInfoHash, sh.hex, keyPeer, peer.ID)
	}
	select {
	case sh.falseInfo <- struct{}{}:
	default:
	}
}
