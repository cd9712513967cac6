package mirror

import (
	"cmp"
	"context"
	"errors"
	"math"
	"net"
	"net/http"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/internal/containers/registry"
	"redflag/internal/net/meter"
	"redflag/internal/net/ratelimits"
	"redflag/node/nodes"
	"redflag/node/payloads"
	"redflag/node/web"
	"redflag/p2p"
	"redflag/p2p/contentstore"
	"redflag/regions/gossip"
)

const (
	// answerWait is how long another node may take to answer a request for content.
	answerWait = 2 * requestWait
	// busyTries is how often a node asks another for content while its thin link is full.
	busyTries = 4
	// announceInterval is how often a node looks for new peers while it fetches content.
	announceInterval = 3 * time.Second
)

// newNodeClient returns a client for contents on other nodes, within this node's caps. The
// nodes' other requests use connections without caps.
func newNodeClient(dial func(context.Context, string) (net.Conn, error), limits ratelimits.RateLimits, counts *meter.Meter) *http.Client {
	return &http.Client{Transport: authorizing{&http.Transport{
		DialTLSContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			conn, err := dial(ctx, addr)
			if err != nil {
				return nil, err
			}
			counts.Assign(conn, meter.Packages)
			if wire, ok := web.Wire(web.WithWire(ctx, conn)); ok {
				limits.Limit(wire)
			}
			return conn, nil
		},
		MaxConnsPerHost: maxTransfers, IdleConnTimeout: time.Minute, ResponseHeaderTimeout: answerWait, DisableCompression: true,
	}}}
}

// authorizing forwards to other nodes the authorization with which this node reads private images for an agent.
type authorizing struct{ *http.Transport }

// RoundTrip implements http.RoundTripper.
func (a authorizing) RoundTrip(r *http.Request) (*http.Response, error) {
	return a.Transport.RoundTrip(registry.Authorize(r))
}

// fetch is contentstore.FetchesConfig.Fetch. What neither a node nor an origin delivers, a machine may have.
func (m *Mirror) fetch(ctx context.Context, c api.Content, p *contentstore.Progress) (from string, err error) {
	release, err := m.reserve(c.SHA256, c.Size)
	if errors.Is(err, contentstore.ErrNoRoom) && c.Size > m.replica.FreeDisk() {
		m.replica.MakeRoom(ctx, c.Size) // unlike reserve, it ends the work on a delta
		release, err = m.reserve(c.SHA256, c.Size)
	}
	if err != nil {
		return "", err
	}
	defer release()
	from, err = m.fromBestSource(ctx, c, p)
	if ctx.Err() == nil {
		m.searchAfter(err, c.SHA256)
	}
	return from, err
}

// fromBestSource gets content from the first source that has it: the node of this region that is
// responsible for the content, other regions if the settings say so, and the origins.
func (m *Mirror) fromBestSource(ctx context.Context, c api.Content, p *contentstore.Progress) (from string, err error) {
	if len(c.Origins) == 0 { // it was put on a single node, which may be in this region or supply it
		if holder, ok := m.nearestWith(ctx, c, m.replica.Region); ok {
			return holder.ID, m.fromNode(ctx, holder, c, p, &m.counters.fromNodes)
		}
		if region := m.nodes.Supplying(m.replica.Region); region != m.replica.Region {
			if holder, ok := m.nearestWith(ctx, c, region); ok {
				return holder.ID, m.fromNode(ctx, holder, c, p, &m.counters.fromRegions)
			}
		}
	}
	if inRegion(ctx) {
		return "", api.Errorf(api.CodeNotFound, "no node of region %s has content %s", m.replica.Region, c.SHA256)
	}
	if holder := m.responsible(c.SHA256); holder.ID != m.replica.ID {
		err := m.fromNode(ctx, holder, c, p, &m.counters.fromNodes)
		if code := api.CodeOf(err); err == nil || code == api.CodeNotFound || code == api.CodeDenied || ctx.Err() != nil {
			return holder.ID, err // it has tried the same sources
		}
		telemetry.For(ctx, m.log).Warn("content not received from the responsible node", "other", holder.ID, telemetry.KeyError, err)
	}
	select {
	case m.slots <- struct{}{}:
		defer func() { <-m.slots }()
	case <-ctx.Done():
		return "", ctx.Err()
	}
	regionsFirst := m.replica.Settings().Bool(api.SettingMirrorRegions)
	if regionsFirst {
		if from, ok := m.fromOtherRegion(context.WithValue(ctx, hasOriginKey{}, true), c, p); ok {
			return from, nil
		}
	}
	err = m.fromOrigins(ctx, c, p)
	if err != nil && len(c.Origins) > 0 && ctx.Err() == nil { // the node that has frozen a package source may have the only copy
		if holder, ok := m.nearestWith(ctx, c, m.replica.Region); ok && m.fromNode(ctx, holder, c, p, &m.counters.fromNodes) == nil {
			return holder.ID, nil
		}
	}
	if err != nil && ctx.Err() == nil { // the origin may have replaced it
		if from, ok := m.fromOtherRegion(ctx, c, p); ok {
			return from, nil
		}
	}
	return "origin", err
}

// fromOtherRegion gets content from the nearest node of another region that has it.
func (m *Mirror) fromOtherRegion(ctx context.Context, c api.Content, p *contentstore.Progress) (from string, ok bool) {
	holder, ok := m.nearestWith(ctx, c, "")
	if !ok {
		return "", false
	}
	if err := m.fromNode(ctx, holder, c, p, &m.counters.fromRegions); err != nil {
		telemetry.For(ctx, m.log).Info("content not received from another region", "other", holder.ID, telemetry.KeyError, err)
		return "", false
	}
	return holder.ID, true
}

// causedError is an answer for the wire in which callers on this node still find its cause.
type causedError struct {
	cause  error
	answer *api.Error
}

func (e causedError) Error() string   { return e.answer.Error() }
func (e causedError) Unwrap() []error { return []error{e.answer, e.cause} }

// responsible returns the node of this region that fetches a file for the others.
func (m *Mirror) responsible(sha256 string) gossip.Member {
	if keeper, ok := nodes.Keeper(sha256, m.nodes.Fellows()); ok {
		return keeper
	}
	return gossip.Member{ID: m.replica.ID}
}

// hasOriginKey marks the context of a search that need not ask the nodes that fetch on demand: the origin is still to be tried.
type hasOriginKey struct{}

func inRegion(ctx context.Context) bool { return ctx.Value(inRegionKey{}) == true }

// nearestWith returns the nearest node of a region that has content, or for "" of the other regions.
func (m *Mirror) nearestWith(ctx context.Context, c api.Content, region string) (gossip.Member, bool) {
	has := map[string]bool{}
	request := nodes.Request{Path: "/v1/mesh/contents/" + c.SHA256, Region: region, Quiet: region != "", Ahead: inRegion(ctx) || ctx.Value(hasOriginKey{}) != nil}
	for _, a := range nodes.Ask[api.ContentState](ctx, m.nodes, request) {
		has[a.ID] = a.Value.Ready
	}
	holders := slices.DeleteFunc(m.nodes.AliveByID(), func(n gossip.Member) bool { return !has[n.ID] || region == "" && n.Region == m.replica.Region })
	if len(holders) == 0 {
		return gossip.Member{}, false
	}
	return slices.MinFunc(holders, func(a, b gossip.Member) int { // an unknown round trip may be the longest
		return cmp.Compare(cmp.Or(a.RTT, math.MaxInt64), cmp.Or(b.RTT, math.MaxInt64))
	}), true
}

// fromNode gets content from another node, which may have to fetch it first.
func (m *Mirror) fromNode(ctx context.Context, holder gossip.Member, c api.Content, p *contentstore.Progress, count *counter) error {
	ctx = m.meter.WithPurpose(ctx, meter.OfContent(c.Restricted() || inRegion(ctx)))
	busy, wasBusy := m.payloads.LinkBusy(), m.payloads.LinkBusy()
	from := contentstore.Source{
		Client: nodes.Client(m.rateLimited, holder.MeshAddr), Announce: announce(holder), InRegion: inRegion(ctx),
		Patience: func() time.Duration { return payloads.FetchPatience },
		Awaits:   func(string) bool { return busy() },
	}
	for try := 1; ; try++ {
		got, err := m.store.Pull(ctx, from, c, p)
		count.Add(got.FromNodes + got.FromFallback)
		// On a full link a request can time out. Without its delta a machine would pay for the whole file.
		if code := api.CodeOf(err); err == nil || try == busyTries || ctx.Err() != nil || code == api.CodeNotFound || code == api.CodeDenied || !wasBusy() {
			return err
		}
	}
}

// announce returns the only peer of this node for content: the node that has it.
func announce(holder gossip.Member) p2p.Announcer {
	return func(_ context.Context, _ string, left int64) (api.AnnounceResponse, error) {
		resp := api.AnnounceResponse{Interval: api.Duration(announceInterval), Size: 1}
		if left > 0 {
			resp.Peers = []api.SwarmPeer{{ID: holder.ID, Node: true, Addr: holder.MeshAddr}}
		}
		return resp, nil
	}
}
