package swarm

import (
	"context"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/base/telemetry"
)

const (
	// nodePatience is how long a download that has neighbours waits for a node's answer before it continues
	// with the neighbours alone.
	nodePatience = 3 * time.Second
	// searchRounds is how many announces of a download also return the neighbours that its node does
	// not list. They may have the payload without announcing it.
	searchRounds = 2
	// forgottenInterval is how often an agent announces a complete payload that its node does not
	// know.
	forgottenInterval = 10 * time.Minute
)

// announcer announces one download to a node, and adds this machine's neighbours to the answers.
// If no node answers, it returns only the neighbours. It is not safe for concurrent use.
type announcer struct {
	swarm    *Swarm
	pending  chan answer // result of a request that has outlasted nodePatience, or nil
	rounds   int
	siteOnly bool // in the node's last answer
}

type answer struct {
	api.AnnounceResponse
	err error
}

// announce is a p2p.Announcer.
func (a *announcer) announce(ctx context.Context, infoHash string, left int64) (api.AnnounceResponse, error) {
	s := a.swarm
	if left == 0 {
		return s.announce(ctx, infoHash, 0)
	}
	if a.pending == nil {
		a.pending = make(chan answer, 1)
		go func(to chan<- answer) {
			resp, err := s.announce(ctx, infoHash, left)
			to <- answer{resp, err}
		}(a.pending)
	}
	var unlisted []api.SwarmPeer
	a.rounds++
	if a.rounds == 1 {
		unlisted = s.neighbours(ctx)
	} else if a.rounds <= searchRounds {
		unlisted = s.known()
	}
	got, ok := a.await()
	if ok && got.err == nil {
		a.siteOnly, got.Peers = got.SiteOnly, s.withLAN(addNeighbours(got.Peers, unlisted))
		return got.AnnounceResponse, nil
	}
	if ok { // the node has failed, and its labels no longer decide
		s.search(ctx, siteRefresh, siteStale)
	}
	near := s.known()
	if ok && len(near) == 0 {
		return got.AnnounceResponse, got.err
	}
	s.cfg.Logger.Debug("no answer from a node, using neighbours only", "info_hash", infoHash, telemetry.KeyError, got.err)
	resp := api.AnnounceResponse{Peers: near, Size: 1, SiteOnly: a.siteOnly}
	if ok {
		resp.Interval = api.Duration(searchInterval)
	}
	return resp, nil
}

// await returns the node's answer if it comes in time. A slow request keeps running, and the next call
// takes its answer: over a satellite link every answer is slow.
func (a *announcer) await() (got answer, ok bool) {
	for {
		select {
		case got = <-a.pending:
			a.pending = nil
			return got, true
		case <-time.After(nodePatience):
			if len(a.swarm.known()) > 0 && len(a.pending) == 0 {
				return got, false
			}
		}
	}
}

// announce announces a payload to a node.
func (s *Swarm) announce(ctx context.Context, infoHash string, left int64) (api.AnnounceResponse, error) {
	s.mu.Lock()
	sw, at := s.opened, s.listens
	s.mu.Unlock()
	req := api.AnnounceRequest{
		Port: at.Port, Left: left, Local: s.addresses.get(ctx, at.IP, s.cfg.Nodes.Nodes.Ranked()), Metered: s.cfg.Metered(),
		Crosses: s.cfg.Limits.crosses(time.Now()),
	}
	if sw != nil { // the first announces may come before sw is set
		stats, _ := sw.Stats(infoHash)
		req.Neighbours = stats.Neighbours
	}
	asked := time.Now()
	resp, err := s.cfg.Nodes.Announce(ctx, infoHash, req)
	withoutOwn(resp.Peers, req.Local)
	if i := slices.IndexFunc(resp.Peers, func(p api.SwarmPeer) bool { return p.Node }); i >= 0 { // the node names itself first
		if n, ok := s.cfg.Nodes.Nodes.Unlisted(); ok {
			resp.Peers[i].Addr = n.Addr
		}
	}
	if err == nil { // a site that is cut off from the nodes keeps all its known neighbours
		s.site.see(resp.Peers, time.Now())
	}
	if s.cfg.DataCap().Limit > 0 {
		keepToSite(&resp, left)
	}
	if err == nil && resp.Lease != nil {
		s.cfg.Limits.setLease(*resp.Lease, asked)
	} else if err == nil {
		s.cfg.Limits.noLease()
	}
	if left == 0 && api.CodeOf(err) == api.CodeNotFound { // the node no longer has it, and nobody looks for it
		return api.AnnounceResponse{Interval: api.Duration(forgottenInterval), Size: 1}, nil
	}
	return resp, err
}

// addNeighbours appends the neighbours that are not in listed yet.
func addNeighbours(listed, neighbours []api.SwarmPeer) []api.SwarmPeer {
	for _, n := range neighbours {
		if !slices.ContainsFunc(listed, func(p api.SwarmPeer) bool { return p.ID == n.ID }) {
			listed = append(listed, n)
		}
	}
	return listed
}
