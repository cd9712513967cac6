package workaround

import (
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/anacrolix/torrent"
	"github.com/anacrolix/torrent/bencode"
	pp "github.com/anacrolix/torrent/peer_protocol"

	"redflag/p2p/infodict"
)

const (
	// maxHandshakes is how often a peer may change its extensions.
	maxHandshakes = 4
	// maxInfoRepeats is how often a peer may request each part of the info
	// dictionary.
	maxInfoRepeats = 3
	// infoPart is the length of such a part, in bytes (BEP 9).
	infoPart = 16 << 10
	// unknownType is an invalid message type. The BitTorrent library closes a connection on which it reads one.
	unknownType pp.MessageType = 0xff
)

// Guard is the protocol guard of one torrent. It refuses messages that make the BitTorrent library panic, and
// messages that the library would answer or count without a bound: any peer could end the process with one. A
// refused message ends its connection. Guard is safe for concurrent use, and takes no other lock while it holds its
// own.
type Guard struct {
	length, pieceLength int64 // bytes
	infoSize            int   // bytes

	mu    sync.Mutex
	peers map[*torrent.PeerConn]*history
}

// history is what a peer has sent so far.
type history struct {
	pieces       bool // the peer has announced all its pieces at once (BEP 6 allows this once)
	unchoked     bool // the peer accepts requests
	handshakes   int  // extended handshakes (BEP 10), and messages of ExtensionSite
	infoRequests int  // requests for parts of the info dictionary (BEP 9)
}

// NewGuard returns the guard of a payload with the given length and piece
// length, whose info dictionary has infoSize bytes.
func NewGuard(length, pieceLength int64, infoSize int) *Guard {
	return &Guard{length: length, pieceLength: pieceLength, infoSize: infoSize, peers: make(map[*torrent.PeerConn]*history)}
}

// Add registers a new connection. It must be called before anything is read from the connection.
func (g *Guard) Add(c *torrent.PeerConn) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.peers[c] = &history{}
}

// Remove forgets a closed connection. Its last messages may come afterwards and
// are refused.
func (g *Guard) Remove(c *torrent.PeerConn) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.peers, c)
}

// Allow reports whether the BitTorrent library may handle a message. It gives a refused message an invalid type, so
// that the library closes the connection.
func (g *Guard) Allow(c *torrent.PeerConn, m *pp.Message) bool {
	ok := g.allow(c, m)
	if !ok {
		m.Type = unknownType
	}
	return ok
}

func (g *Guard) allow(c *torrent.PeerConn, m *pp.Message) bool {
	switch m.Type {
	case pp.Hashes, pp.HashRequest, pp.HashReject: // BEP 52, which this swarm does not use
		return false
	case pp.Piece:
		return g.isBlock(int64(m.Index), int64(m.Begin), int64(len(m.Piece)))
	case pp.Bitfield, pp.HaveAll, pp.HaveNone:
		g.mu.Lock()
		defer g.mu.Unlock()
		h := g.peers[c]
		if h == nil || h.pieces {
			return false
		}
		h.pieces = true
		return true
	case pp.Choke, pp.Unchoke:
		g.mu.Lock()
		defer g.mu.Unlock()
		if h := g.peers[c]; h != nil {
			h.unchoked = m.Type == pp.Unchoke
		}
		return true
	default:
		return true
	}
}

// Unchoked reports whether the peer accepts requests.
func (g *Guard) Unchoked(c *torrent.PeerConn) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	h := g.peers[c]
	return h != nil && h.unchoked
}

// AllowExtension reports whether the BitTorrent library may handle an extension message. It zeroes the payload of a
// refused message, so that the library cannot decode it and closes the connection.
func (g *Guard) AllowExtension(e torrent.PeerConnReadExtensionMessageEvent) bool {
	ok := g.allowExtension(e)
	if !ok {
		clear(e.Payload)
	}
	return ok
}

func (g *Guard) allowExtension(e torrent.PeerConnReadExtensionMessageEvent) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	h := g.peers[e.PeerConn]
	if h == nil {
		return false
	}
	if e.ExtensionNumber == NumberSite { // the library neither counts nor answers this message
		return true
	}
	if !SafeToDecode(e.Payload) {
		return false
	}
	if e.ExtensionNumber == pp.HandshakeExtendedID {
		h.handshakes++
		return h.handshakes <= maxHandshakes
	}
	var d pp.ExtendedMetadataRequestMsg
	if err := bencode.Unmarshal(e.Payload, &d); err != nil && !errors.As(err, new(bencode.ErrUnusedTrailingBytes)) {
		return false
	}
	parts := (g.infoSize + infoPart - 1) / infoPart
	if d.Piece < 0 || d.Piece >= parts {
		return false
	}
	if d.Type == pp.DataMetadataExtensionMsgType && !g.hasInfoPart(d, e.Payload) {
		return false
	}
	if d.Type == pp.RequestMetadataExtensionMsgType {
		h.infoRequests++
	}
	return h.infoRequests <= maxInfoRepeats*parts
}

// hasInfoPart reports whether a message ends with the part of an info dictionary that its header announces. The
// BitTorrent library decodes the joined parts before any hash is checked, so their form is checked here.
func (g *Guard) hasInfoPart(header pp.ExtendedMetadataRequestMsg, message []byte) bool {
	begin := len(message) - header.PieceSize()
	return header.TotalSize == g.infoSize && begin >= 0 && infodict.IsPart(message[begin:], header.Piece*infoPart, g.infoSize)
}

// isBlock reports whether these bytes of a piece are exactly one block.
func (g *Guard) isBlock(piece, begin, length int64) bool {
	if begin%infodict.BlockSize != 0 {
		return false
	}
	left := min(g.pieceLength, g.length-piece*g.pieceLength) - begin
	return left > 0 && length == min(infodict.BlockSize, left)
}

// TrimHandshake removes from an extended handshake what the BitTorrent library would keep without a check: the names
// of extensions, which it counts for as long as the process runs, and the size of the info dictionary if it is not
// infoSize.
func TrimHandshake(m *pp.ExtendedHandshakeMessage, infoSize int) {
	maps.DeleteFunc(m.M, func(name pp.ExtensionName, _ pp.ExtensionNumber) bool {
		return !slices.Contains(Extensions.Index, name)
	})
	if m.MetadataSize != infoSize {
		m.MetadataSize = 0
	}
}
