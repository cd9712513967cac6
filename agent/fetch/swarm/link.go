package swarm

import (
	"context"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"sync/atomic"

	"redflag/api"
	"redflag/internal/net/meter"
	"redflag/internal/net/sockets"
	"redflag/p2p"
)

// pathPayloads, followed by an info hash, is the route at which a machine tells neighbours whether it has a payload.
const pathPayloads = "/v1/payloads/"

// network returns the sockets for connections that may cross the site's link.
func (cfg *Config) network(p meter.Purpose) sockets.Network {
	if cfg.Meter == nil {
		return cfg.Sockets
	}
	return cfg.Meter.Network(p)
}

// connected is a p2p.Config.Connected.
func (s *Swarm) connected(c net.Conn, peer p2p.Peer, infoHash string) {
	s.cfg.Meter.Assign(c, s.purposeOf(infoHash))
	if from, ok := c.RemoteAddr().(*net.TCPAddr); peer.Near || !peer.Node && ok && from.IP.IsLoopback() {
		s.cfg.Meter.Exempt(c)
	}
}

// keepToSite removes the agents of other sites from an answer that has a node. They would expect pieces in return.
func keepToSite(resp *api.AnnounceResponse, left int64) {
	if left == 0 || slices.ContainsFunc(resp.Peers, func(p api.SwarmPeer) bool { return p.Node }) {
		resp.SiteOnly = true
		resp.Peers = slices.DeleteFunc(resp.Peers, func(p api.SwarmPeer) bool { return !p.Node && !p.SameSite })
	}
}

// Stored returns how many bytes of a payload are on the disk.
func (s *Swarm) Stored(infoHash string) int64 {
	s.mu.Lock()
	sw := s.opened
	s.mu.Unlock()
	if sw == nil {
		return 0
	}
	if stats, ok := sw.Stats(infoHash); ok {
		return stats.Done
	}
	return sw.Stored(infoHash)
}

// InSite reports whether a neighbour or a node of the site says that it has all of a payload.
func (s *Swarm) InSite(ctx context.Context, infoHash string) bool {
	if s.AtNodeInside(ctx, "/v1/swarm/"+infoHash+"/complete") {
		return true
	}
	addrs, client := s.Neighbours(ctx), s.NeighbourClient()
	defer client.CloseIdleConnections()
	ctx, cancel := context.WithTimeout(ctx, contentTimeout)
	defer cancel()
	answers := make(chan bool, len(addrs))
	for _, addr := range addrs {
		go func() {
			var has bool
			err := api.MemberClient(client, "https://"+addr).Do(ctx, http.MethodGet, pathPayloads+infoHash, nil, &has)
			answers <- err == nil && has
		}()
	}
	for range addrs {
		if <-answers {
			return true
		}
	}
	return false
}

// AtNodeInside reports whether the agent's node is inside the site, and says at a route that it has all of a file.
func (s *Swarm) AtNodeInside(ctx context.Context, route string) bool {
	ranked := s.cfg.Nodes.Nodes.Ranked()
	if len(ranked) == 0 || !s.cfg.DataCap().NodeInside && !ranked[0].OnDemand {
		return false
	}
	var has bool
	var inside atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(c httptrace.GotConnInfo) { inside.Store(!s.cfg.Meter.Crosses(c.Conn)) }})
	err := s.cfg.Nodes.Call(ctx, ranked[0], func(ctx context.Context, _ api.NodeAddr, c *api.Client) error {
		return c.Do(ctx, http.MethodGet, route, nil, &has)
	})
	return err == nil && has && inside.Load()
}

// Moved forgets the neighbours and the addresses that the machine had behind its last router.
func (s *Swarm) Moved() {
	s.site.forget()
	s.addresses.forget()
	if lan := s.discovery(); lan != nil {
		lan.forget()
	}
	s.changed.Notify()
}
