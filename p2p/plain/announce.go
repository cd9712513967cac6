package plain

import (
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"time"
)

const (
	// interval is the announce interval that clients are told, and minInterval
	// the shortest one allowed.
	interval    = 2 * time.Minute
	minInterval = 30 * time.Second
	// defaultPeers is the number of peers in an answer if the client asks for no
	// number, and maxPeers the maximum.
	defaultPeers = 50
	maxPeers     = 100
	// maxQuery limits the query of an announce in bytes.
	maxQuery = 2 << 10
)

// request is an announce. It deliberately ignores the addresses that a client may
// name (ip, ipv4, ipv6), so that no client can send others to a third machine.
type request struct {
	infoHash string // lower-case hex
	peerID   string // 20 bytes
	port     uint16 // 0 for a client that cannot be reached
	left     int64  // bytes; more than zero if the client does not say
	stopped  bool
	compact  bool
	numWant  int
}

// parseAnnounce reads the query of an announce. The errors are shown to the
// client.
func parseAnnounce(query string) (req request, err error) {
	if len(query) > maxQuery {
		return req, fmt.Errorf("a query of %d bytes is too long", len(query))
	}
	v, err := url.ParseQuery(query)
	if err != nil {
		return req, errors.New("the query is malformed")
	}
	hash := v.Get("info_hash")
	if len(hash) != 20 {
		return req, errors.New("info_hash has not 20 bytes")
	}
	req.infoHash = hex.EncodeToString([]byte(hash))
	req.peerID = v.Get("peer_id")
	if len(req.peerID) != 20 {
		return req, errors.New("peer_id has not 20 bytes")
	}
	port, err := strconv.ParseUint(v.Get("port"), 10, 16)
	if err != nil {
		return req, errors.New("port is no port")
	}
	req.port = uint16(port)
	req.left = 1
	if s := v.Get("left"); s != "" {
		req.left, err = strconv.ParseInt(s, 10, 64)
		if err != nil || req.left < 0 {
			return req, errors.New("left is no number of bytes")
		}
	}
	req.numWant = defaultPeers
	if n, err := strconv.Atoi(v.Get("numwant")); err == nil && n >= 0 {
		req.numWant = min(n, maxPeers)
	}
	req.stopped = v.Get("event") == "stopped"
	req.compact = v.Get("compact") != "0"
	return req, nil
}

// announce answers an announce. Failures have status 200 too (BEP 3).
func (s *Server) announce(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/plain")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cache-Control", "no-store")
	req, err := parseAnnounce(r.URL.RawQuery)
	if err == nil && !s.cfg.Payloads.Has(req.infoHash) {
		err = errors.New("this payload is not here")
	}
	if err != nil {
		s.stats.refused.Add(1)
		s.log.Debug("announce refused", "remote", r.RemoteAddr, "error", err)
		_, _ = w.Write(encodeFailure(err.Error())) //nolint:gosec // constant texts, and no browser reads them as a page
		return
	}
	from, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		_, _ = w.Write(encodeFailure("the address of the caller is not known"))
		return
	}
	self := netip.AddrPortFrom(from.Addr().Unmap().WithZone(""), req.port)
	a := s.table.announce(req, self, time.Now())
	if req.left > 0 && !req.stopped {
		if here := seedAddress(r); here.IsValid() {
			a.peers = append([]client{{at: here, id: string(s.peerID[:])}}, a.peers...)
		}
	}
	a.complete++ // count this node as a seed
	s.stats.announces.Add(1)
	_, _ = w.Write(a.encode(req.compact)) //nolint:gosec // bencoding, of text/plain
}

// seedAddress returns the address at which the client can reach this node's seed. It prefers the Host header if that
// is an IP address and port, because behind NAT the local address of the connection is not reachable.
func seedAddress(r *http.Request) netip.AddrPort {
	if at, err := netip.ParseAddrPort(r.Host); err == nil && at.Port() != 0 && !at.Addr().IsUnspecified() {
		return netip.AddrPortFrom(at.Addr().Unmap().WithZone(""), at.Port())
	}
	local, ok := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	if !ok {
		return netip.AddrPort{}
	}
	at, _ := netip.ParseAddrPort(local.String())
	return netip.AddrPortFrom(at.Addr().Unmap().WithZone(""), at.Port())
}
