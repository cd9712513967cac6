package swarm

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/internal/net/lan"
	"redflag/internal/wire/copies"
	"redflag/p2p"
)

// Agents find each other in the local network without a node, so that a site that is cut off
// still shares what one of its machines has. An agent that lacks a payload broadcasts a question,
// and others answer it. A message carries only the sender's port for swarm peers. The sender's identity
// comes from its certificate, and its payloads are revealed only over encrypted connections.

const (
	// searchInterval is the minimum time between two questions of one agent.
	searchInterval = 3 * time.Second
	// foundTTL is how long an agent is remembered after its last message. probePause is how long
	// to wait before reconnecting to an agent whose certificate was wrong.
	foundTTL   = 10 * time.Minute
	probePause = time.Minute
	// maxFound limits how many agents are remembered. maxProbes limits the concurrent connections that
	// ask for a certificate.
	maxFound     = 64
	maxProbes    = 16
	probeTimeout = 5 * time.Second
)

// discoveryMagic begins every message. The last byte is the version.
const discoveryMagic = "redflag\x01"

// The kinds of messages.
const (
	question byte = 1
	reply    byte = 2
)

// discovery finds agents in the local network. It is safe for concurrent use.
type discovery struct {
	port int // for swarm peers
	log  hclog.Logger
	// identify connects to an address and returns the identity in the certificate.
	identify func(ctx context.Context, addr string) (p2p.Peer, error)
	// asked is called for each question. It is optional, and must not block.
	asked  func()
	conn   net.PacketConn
	probes chan struct{}

	mu       sync.Mutex
	found    map[string]*candidate // by host:port
	searched time.Time
}

// candidate is the sender of a message. id is empty until its certificate is known.
type candidate struct {
	id     string
	heard  time.Time
	probed time.Time
}

// newDiscovery listens for messages. If another program has the port, the agent still asks, but
// finds only agents that answer.
func newDiscovery(ctx context.Context, port int, identify func(context.Context, string) (p2p.Peer, error), log hclog.Logger) (*discovery, error) {
	conn, err := (&net.ListenConfig{}).ListenPacket(ctx, "udp4", ":"+strconv.Itoa(copies.DiscoveryPort))
	if err != nil {
		log.Debug("agents of the local network cannot ask this one", telemetry.KeyError, err)
		if conn, err = (&net.ListenConfig{}).ListenPacket(ctx, "udp4", ":0"); err != nil {
			return nil, err
		}
	}
	return &discovery{port: port, log: log, identify: identify, conn: conn, probes: make(chan struct{}, maxProbes), found: map[string]*candidate{}}, nil
}

// run answers questions until the connection is closed.
func (d *discovery) run(ctx context.Context) {
	b := make([]byte, 64)
	for ctx.Err() == nil {
		n, from, err := d.conn.ReadFrom(b)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // Windows reports an oversized datagram as an error
			backoff.Sleep(ctx, replyTime)
			continue
		}
		sender, ok := from.(*net.UDPAddr)
		kind, port, valid := parseDiscovery(b[:n])
		if !ok || !valid || !inLAN(sender.IP) {
			continue
		}
		if kind == question {
			_, _ = d.conn.WriteTo(discoveryMessage(reply, d.port), from)
			if d.asked != nil {
				d.asked()
			}
		}
		d.meet(ctx, net.JoinHostPort(sender.IP.String(), strconv.Itoa(port)), time.Now())
	}
}

// meet remembers the sender of a message, and asks for its certificate if that is not known.
func (d *discovery) meet(ctx context.Context, addr string, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.found, func(_ string, c *candidate) bool { return now.Sub(c.heard) > foundTTL })
	c := d.found[addr]
	if c == nil {
		if len(d.found) >= maxFound {
			return
		}
		c = &candidate{}
		d.found[addr] = c
	}
	c.heard = now
	if c.id != "" || now.Sub(c.probed) < probePause {
		return
	}
	select {
	case d.probes <- struct{}{}:
		c.probed = now
		go d.probe(ctx, addr)
	default: // too many probes: try again on the sender's next message
	}
}

func (d *discovery) probe(ctx context.Context, addr string) {
	defer func() { <-d.probes }()
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	peer, err := d.identify(ctx, addr)
	if err != nil || peer.Node {
		d.log.Debug("no agent of this cluster in the local network", "addr", addr, telemetry.KeyError, err)
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	// An agent may have another port after a restart.
	maps.DeleteFunc(d.found, func(_ string, c *candidate) bool { return c.id == peer.ID })
	if c := d.found[addr]; c != nil {
		c.id = peer.ID
	}
}

// search asks all local networks, unless that was done a moment ago.
func (d *discovery) search(now time.Time) {
	d.mu.Lock()
	wait := now.Sub(d.searched) < searchInterval
	if !wait {
		d.searched = now
	}
	d.mu.Unlock()
	if wait {
		return
	}
	for _, n := range lanNetworks() {
		_, _ = d.conn.WriteTo(discoveryMessage(question, d.port), &net.UDPAddr{IP: broadcast(n), Port: copies.DiscoveryPort})
	}
}

func (d *discovery) forget() {
	d.mu.Lock()
	defer d.mu.Unlock()
	clear(d.found)
}

// neighbours returns the agents of this cluster that were found, except self.
func (d *discovery) neighbours(self string) (list []api.SwarmPeer) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for addr, c := range d.found {
		if c.id != "" && c.id != self {
			list = append(list, api.SwarmPeer{ID: c.id, Addr: addr, SameSite: true})
		}
	}
	return list
}

func discoveryMessage(kind byte, port int) []byte {
	return binary.BigEndian.AppendUint16(append([]byte(discoveryMagic), kind), uint16(port))
}

// parseDiscovery parses a message. Later versions may append to it.
func parseDiscovery(b []byte) (kind byte, port int, ok bool) {
	if len(b) < len(discoveryMagic)+3 || string(b[:len(discoveryMagic)]) != discoveryMagic {
		return 0, 0, false
	}
	b = b[len(discoveryMagic):]
	kind, port = b[0], int(binary.BigEndian.Uint16(b[1:]))
	return kind, port, port > 0 && (kind == question || kind == reply)
}

// lanNetworks returns the IPv4 networks that this machine is connected to.
func lanNetworks() (list []netip.Prefix) {
	for _, n := range lan.Addresses() {
		if ip, ok := netip.AddrFromSlice(n.IP); ok && ip.Unmap().Is4() {
			bits, _ := n.Mask.Size()
			list = append(list, netip.PrefixFrom(ip.Unmap(), bits))
		}
	}
	return list
}

func inLAN(ip net.IP) bool {
	addr, ok := netip.AddrFromSlice(ip)
	for _, n := range lanNetworks() {
		if ok && n.Contains(addr.Unmap()) {
			return true
		}
	}
	return false
}

// broadcast returns the broadcast address of a network.
func broadcast(n netip.Prefix) net.IP {
	ip := n.Addr().As4()
	for bit := n.Bits(); bit < 32; bit++ {
		ip[bit/8] |= 0x80 >> (bit % 8)
	}
	return net.IP(ip[:])
}
