package p2p

import (
	"log/slog"
	"time"

	"github.com/anacrolix/torrent"
	"github.com/anacrolix/torrent/metainfo"
	pp "github.com/anacrolix/torrent/peer_protocol"
	"golang.org/x/time/rate"

	"redflag/p2p/peers"
	"redflag/p2p/plan"
	"redflag/p2p/requests"
	"redflag/p2p/workaround"
)

const (
	// falseInfoPenalty is how long a peer is refused that sent a false info
	// dictionary. It is short, because with a dictionary of several parts the
	// wrong peer may be blamed.
	falseInfoPenalty = time.Minute
	// maxPeers bounds the connections of one torrent.
	maxPeers = 50
	// uploadBuffer bounds the payload that waits to be sent to one peer, in
	// bytes.
	uploadBuffer = 256 << 10
)

// clientConfig configures the library to use the connections of this package
// only, and no other source of peers or payload.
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
	// TLS encrypts the stream already. Without this setting the library dials
	// every peer twice.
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
	c.Callbacks.SentRequest = append(c.Callbacks.SentRequest, s.onSent)
	c.Callbacks.DeletedRequest = append(c.Callbacks.DeletedRequest, s.onDeleted)
	c.Callbacks.ReceivedUsefulData = append(c.Callbacks.ReceivedUsefulData, s.onBlock)
	return c
}

// The callbacks run with the library's lock held. They may take leaf locks only,
// and must not call a function of the library that locks.

func (s *Swarm) onPeerAdded(c *torrent.PeerConn) {
	c.LocalLtepProtocolMap = &workaround.Extensions
	if sh := s.share(c.Torrent().InfoHash()); sh != nil {
		sh.guard.Add(c)
	}
}

// onExtendedHandshake limits what a peer may claim and how many requests it gets.
func (s *Swarm) onExtendedHandshake(c *torrent.PeerConn, m *pp.ExtendedHandshakeMessage) {
	sh, infoSize := s.share(c.Torrent().InfoHash()), 0
	if sh != nil {
		infoSize = sh.infoSize
	}
	workaround.TrimHandshake(m, infoSize)
	if sh != nil {
		sh.onSiteExtension(c, m.M[workaround.ExtensionSite])
	}
	limit := requests.MaxPerPeer
	if sh != nil {
		limit = sh.firstWindow(c)
	}
	if m.Reqq <= 0 || m.Reqq > limit {
		m.Reqq = limit
	}
}

// firstWindow returns how many requests a new connection may have outstanding.
func (sh *share) firstWindow(pc *torrent.PeerConn) int {
	c := sh.connOf(&pc.Peer)
	switch {
	case c == nil, c.distantNode():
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
		return plan.MaxRequests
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
	if sh == nil { // the torrent is being dropped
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

// onBlock counts a block that this machine did not have.
func (s *Swarm) onBlock(e torrent.ReceivedUsefulDataEvent) {
	sh := s.share(e.Peer.Torrent().InfoHash())
	peer, known := s.registry.Identity(e.Peer.RemoteAddr.String())
	if sh != nil {
		sh.stalls.BlockReceived(e.Peer.RemoteAddr.String())
		sh.window.Follow(time.Now(), s.requestBudget())
		if d := sh.entrance.division; d != nil && peer.Near {
			d.NeighbourSent()
		}
		if !peer.Near {
			sh.onBlockFromOutside(e.Peer)
		}
	}
	if sh != nil && known {
		sh.ledger.received(e.Message.Index.Int(), peer, int64(len(e.Message.Piece)))
	}
}

// onBlockFromOutside records that a block has crossed the link of the site.
func (sh *share) onBlockFromOutside(from *torrent.Peer) {
	c := sh.connOf(from)
	if c == nil {
		return
	}
	if d := sh.entrance.division; d != nil {
		d.Delivers(c)
	}
	if pc, ok := from.TryAsPeerConn(); ok && c.distantNode() {
		c.keepAhead(pc)
	}
}

// onBadInfo runs when a false info dictionary is complete. The library closes the
// connection that it came by, and Fetch opens the torrent again.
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
