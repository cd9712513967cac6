package p2p

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anacrolix/torrent/metainfo"

	"redflag/internal/net/ratelimits"
	"redflag/internal/net/sockets"
	"redflag/p2p/peers"
	"redflag/p2p/uplink"
	"redflag/p2p/workaround"
	"redflag/ratelimit"
)

// handshakeTimeout limits the TLS handshake and the identification of a peer, on a link without delay.
const handshakeTimeout = 10 * time.Second

// slowestHandshake is the timeout for the BitTorrent library's dials and handshakes. It suits the slowest link,
// because the library cannot adapt it to each connection.
const slowestHandshake = 40 * time.Second

// handshakeSize is the size of a BitTorrent handshake, in bytes. Its last 20
// bytes are the peer id.
const handshakeSize = 68

// infoHashOffset is the offset of the info hash in a handshake, in bytes.
const infoHashOffset = 28

// secureConn is the type of connection that Config asks for: *tls.Conn.
type secureConn interface {
	net.Conn
	HandshakeContext(ctx context.Context) error
	NetConn() net.Conn
}

// conn is a connection to a peer whose certificate has been checked. The BitTorrent library sees a synthetic address
// for the peer instead of its real one.
type conn struct {
	net.Conn
	wire          *ratelimit.Conn
	peer          peers.Peer
	local, remote peers.Address
	key           string        // the remote address as the library formats it
	since         time.Time     // when the peer was identified
	dialled       bool          // this machine has opened the connection
	distance      time.Duration // the round trip if it is long, and otherwise 0

	// This field is used only in callbacks of the BitTorrent library, and only if the peer is a distant node.
	answered int // blocks received since more requests were last sent

	// These fields are used only by the goroutine that calls Read.
	handshake []byte        // received part of the peer's handshake; nil once it was checked
	hash      metainfo.Hash // info hash of the payload that the peer's handshake names
	share     *share        // the payload with that info hash
	inbound   workaround.Inbound
	filtered  []byte // the last output of inbound; unread is the part that Read has not returned yet
	unread    []byte
	releases  releases    // pieces that may now be requested from the peer, if it is outside the site
	woken     atomic.Bool // the read deadline was set so that Read delivers released pieces

	// siteNumber is the peer's number for workaround.ExtensionSite; 0 if the peer lacks the extension.
	siteNumber atomic.Uint32
	telling    atomic.Bool // a message of the site extension is being written; a node gets only one, so it stays set
	spoke      atomic.Bool // the library has read past the handshake

	writeMu       sync.Mutex
	handshakeLeft int       // bytes of this side's handshake that are still to be written
	heldHaves     []byte    // have messages that delayHaves has delayed; guarded by writeMu
	wrote         lastWrite // needs writeMu

	swarm     *Swarm
	uploads   *uplink.Peer
	entered   atomic.Pointer[share]     // the payload in whose connection list this connection is
	offers    atomic.Pointer[offerConn] // nil unless the peer gets offers of single pieces
	closed    chan struct{}
	closeOnce sync.Once
}

// LocalAddr implements net.Conn.
func (c *conn) LocalAddr() net.Addr { return c.local }

// RemoteAddr implements net.Conn.
func (c *conn) RemoteAddr() net.Addr { return c.remote }

// Read implements net.Conn. It ends the connection if the BitTorrent peer id does
// not follow from the peer's certificate.
func (c *conn) Read(p []byte) (int, error) {
	// The payload was not open when the peer's handshake was checked, but this machine may have opened it since.
	if c.handshake == nil && c.share == nil {
		if err := c.attachToPayload(); err != nil {
			return 0, err
		}
	}
	for {
		if len(c.unread) == 0 && c.handshake == nil {
			c.spoke.Store(true)
			c.filtered = c.releases.appendHaves(c.filtered[:0], &c.inbound, c)
			c.unread = c.filtered
		}
		if len(c.unread) > 0 {
			n := copy(p, c.unread)
			c.unread = c.unread[n:]
			return n, nil
		}
		n, err := c.Conn.Read(p)
		if errors.Is(err, os.ErrDeadlineExceeded) && c.woken.Swap(false) {
			err = c.SetReadDeadline(time.Now().Add(readTimeout))
		}
		head := 0
		if c.handshake != nil {
			head = min(n, handshakeSize-len(c.handshake))
			c.handshake = append(c.handshake, p[:head]...)
			if len(c.handshake) < handshakeSize {
				return n, err
			}
			if err := c.checkHandshake(); err != nil {
				return 0, err
			}
		}
		var refused error
		c.filtered, refused = c.inbound.Filter(append(c.filtered[:0], p[:head]...), p[head:n], c)
		c.unread = c.filtered
		if refused != nil {
			return 0, fmt.Errorf("read from %s: %w", c.peer.ID, refused)
		}
		if err != nil {
			n = copy(p, c.unread)
			c.unread = nil
			return n, err
		}
	}
}

// checkHandshake verifies that the peer ID in a BitTorrent handshake matches the peer's certificate, and that the
// peer may fetch the payload. It then attaches the connection to that payload.
func (c *conn) checkHandshake() error {
	want := peers.ClientID(c.peer.ID)
	if !bytes.Equal(c.handshake[handshakeSize-len(want):handshakeSize], want[:]) {
		return fmt.Errorf("read handshake of %s: %w", c.peer.ID, errWrongID)
	}
	hash := metainfo.Hash(c.handshake[infoHashOffset : infoHashOffset+len(metainfo.Hash{})])
	if connected := c.swarm.cfg.Connected; connected != nil {
		connected(c.Conn, c.peer, hash.HexString())
	}
	if !c.swarm.mayServe(c.peer, hash) {
		return fmt.Errorf("read handshake of %s: %w", c.peer.ID, errNoAccess)
	}
	c.swarm.openIfDormant(hash) // reopen a closed payload now, because the library looks for its torrent right after this read
	if p := c.swarm.offersFor(c.peer, hash); p != nil {
		c.offers.Store(newOfferConn(c.swarm, c, p))
	}
	c.hash = hash
	if err := c.attachToPayload(); err != nil {
		return err
	}
	c.handshake = nil
	return nil
}

// attachToPayload adds the connection to the payload that its handshake names, if this machine has that payload.
func (c *conn) attachToPayload() error {
	c.share = c.swarm.share(c.hash)
	if c.share == nil {
		return nil
	}
	c.share.conns.visited.Store(true)
	defer c.swarm.changed.Notify()
	if c.share.siteOnly.Load() && c.swarm.isInOtherSite(c.peer) {
		return fmt.Errorf("read handshake of %s: %w", c.peer.ID, errOtherSite)
	}
	if !c.share.mayUploadTo(c.peer) {
		return fmt.Errorf("read handshake of %s: %w", c.peer.ID, errNoAccess)
	}
	c.share.closeOldConn(c)
	c.share.conns.add(c)
	c.entered.Store(c.share)
	select {
	case <-c.closed:
		c.detachFromPayload()
	default:
	}
	return nil
}

// Write implements net.Conn.
func (c *conn) Write(p []byte) (int, error) {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	skip := min(c.handshakeLeft, len(p))
	c.handshakeLeft -= skip
	if o := c.offers.Load(); o != nil && !o.hidden {
		p = o.hidePieces(p, skip)
	}
	afterHandshake := c.handshakeLeft == 0 && skip == 0
	if afterHandshake && (c.isNeedlessKeepAlive(p) || c.delayHaves(p)) {
		return len(p), nil
	}
	received, _ := c.wire.Bytes()
	c.wrote = lastWrite{time.Now(), received}
	held := len(c.heldHaves)
	if held > 0 {
		p = append(c.heldHaves, p...)
		c.heldHaves = nil
	}
	n, err := c.Conn.Write(p)
	return max(0, n-held), err
}

// Close closes the TCP connection at once, without a TLS close message. That message would have to wait for the rate
// limit, and no peer needs it.
func (c *conn) Close() error {
	c.closeOnce.Do(func() {
		close(c.closed)
		c.uploads.Leave()
		c.detachFromPayload()
	})
	return c.wire.Close()
}

// admitPeer completes the TLS handshake of a connection, identifies the peer and applies the rate limits. It closes the
// connection if the peer is refused.
func (s *Swarm) admitPeer(ctx context.Context, nc net.Conn) (*conn, error) {
	c, err := s.identify(ctx, nc)
	if err != nil {
		_ = nc.Close()
		return nil, err
	}
	switch {
	case c.peer.Near:
		ratelimits.RateLimits{Download: s.cfg.SiteDownload, Upload: s.cfg.SiteUpload}.Limit(c.wire)
	case s.cfg.Limit != nil:
		s.cfg.Limit(c.wire)
	default:
		ratelimits.RateLimits{Download: s.cfg.Download, Upload: s.cfg.Upload}.Limit(c.wire)
	}
	return c, nil
}

func (s *Swarm) identify(ctx context.Context, nc net.Conn) (*conn, error) {
	secure, ok := nc.(secureConn)
	if !ok {
		return nil, errNotPeer
	}
	wire, ok := secure.NetConn().(*ratelimit.Conn)
	if !ok {
		return nil, errNotPeer
	}
	began := time.Now()
	timing, _ := sockets.TimingOf(wire.Conn)
	ctx, cancel := context.WithTimeout(ctx, sockets.Patience(handshakeTimeout, timing.Smoothed))
	defer cancel()
	if err := secure.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("handshake: %w", err)
	}
	peer, err := s.cfg.Identify(nc)
	if err != nil {
		return nil, fmt.Errorf("identify peer: %w", err)
	}
	if peer.ID == s.cfg.Self.ID {
		return nil, errSelf
	}
	near, known := s.registry.SameSite(peer.ID)
	if !known || (near && !s.registry.ListedAt(peer.ID, nc.RemoteAddr())) { // the peer may have moved to another site since the tracker listed it
		near = peers.SameSite(nc.LocalAddr(), nc.RemoteAddr())
	}
	peer.Near = near && !s.cfg.Self.Node && !peer.Node
	if !s.registry.Admit(peer) {
		return nil, fmt.Errorf("%s: %w", peer.ID, errRefused)
	}
	remote := s.registry.Address(peer.ID)
	c := &conn{
		Conn:          nc,
		wire:          wire,
		peer:          peer,
		local:         peers.AddressOf(s.cfg.Self.ID),
		remote:        remote,
		key:           remote.String(),
		since:         time.Now(),
		handshake:     make([]byte, 0, handshakeSize),
		handshakeLeft: handshakeSize,
		swarm:         s,
		closed:        make(chan struct{}),
	}
	c.distance = c.measureDistance(time.Since(began))
	if peer.Near {
		c.uploads = s.toSite.Join(c)
	} else {
		c.uploads = s.uplink.Join(c)
	}
	return c, nil
}
