package fetch

import (
	"context"
	"errors"
	"time"

	"redflag/agent/local"
	"redflag/api"
	"redflag/internal/durable"
	"redflag/internal/registry"
	"redflag/internal/secreturl"
	"redflag/internal/telemetry"
	"redflag/p2p/contentstore"
)

const (
	// leadTrips is the number of round trips from the turn of a large file to its first piece, and maxLead their longest time.
	leadTrips = 8
	maxLead   = 15 * time.Second
)

// fetch is contentstore.FetchesConfig.Fetch. It begins again if a stick brings the file or a base meanwhile.
func (m *Mirror) fetch(ctx context.Context, c api.Content, p *contentstore.Progress) (from string, err error) {
	h, _ := ctx.Value(hintKey{}).(hint)
	release, err := m.reserve(c, h.base)
	if err != nil {
		return "", err
	}
	defer release()
	ctx, end := m.beginErrand(m.cfg.Meter.WithPurpose(ctx, h.purpose(c)), c, h, p)
	defer end()
	helps := func(ctx context.Context) bool {
		switch {
		case h.delta: // the fetch of its result looks
			return false
		case h.list != nil:
			return m.OnStick(ctx, h.list.Packed)
		}
		return m.OnStick(ctx, c) || p.Done() < c.Size/2 && m.bestBase(ctx, c, h.base) != h.base
	}
	err = m.AgainIfImported(ctx, helps, func(ctx context.Context) (err error) {
		from, err = m.fromBestSource(ctx, c, h, p)
		return err
	})
	return from, err
}

// fromBestSource gets content through the mesh or, for a command, from outside its region if the mesh cannot deliver it.
func (m *Mirror) fromBestSource(ctx context.Context, c api.Content, h hint, p *contentstore.Progress) (from string, err error) {
	if h.list != nil {
		return m.fetchList(ctx, c, h.list, p)
	}
	from, err = m.fromMesh(ctx, c, h, p)
	if err == nil && isCommon(ctx, c, h, from) {
		m.store.SetCommon(c.SHA256)
	}
	switch {
	case isFinal(ctx, err):
	case !m.Patient(ctx):
		err = hastyError{err}
	case !h.delta:
		from, err = m.fromOutside(ctx, c, h, p, err)
	}
	if err == nil && !h.delta {
		m.cfg.Meter.Got(c.Size)
	}
	return from, err
}

// isFinal reports whether the result of one source leaves nothing for another to do.
func isFinal(ctx context.Context, err error) bool {
	return err == nil || ctx.Err() != nil || errors.Is(err, contentstore.ErrHeld) || durable.DiskFailed(err)
}

// fromOutside gets content from its origin, or else from a node of another region. If both fail it returns the error of the
// mesh, which says what operators can change.
func (m *Mirror) fromOutside(ctx context.Context, c api.Content, h hint, p *contentstore.Progress, ofMesh error) (from string, err error) {
	log := telemetry.For(ctx, m.log).With("name", contentstore.ItemOf(c).Name)
	if origin := errandOf(ctx).origin.Load(); origin != nil {
		log.Info("fetching from the upstream repository", telemetry.KeyError, ofMesh)
		from, err = m.fromOrigin(ctx, c, h, origin, p)
		if isFinal(ctx, err) {
			return from, err
		}
		log.Warn("content not received from upstream", telemetry.KeyError, secreturl.Error(err))
	}
	if local.NodesLack(ofMesh) {
		return "", ofMesh
	}
	from, err = m.fromOtherRegion(ctx, c, h, p)
	if isFinal(ctx, err) {
		return from, err
	}
	log.Info("content not received from another region", telemetry.KeyError, err)
	return "", ofMesh
}

// isCommon reports whether every machine could have got content that the mesh has delivered. Only such content may ever go
// back to a node. A stick can carry private images.
func isCommon(ctx context.Context, c api.Content, h hint, from string) bool {
	if h.delta || h.secret {
		return false
	}
	if !c.Restricted() {
		return true
	}
	origin := errandOf(ctx).origin.Load()
	return from != "stick" && registry.TokenOf(ctx) == "" && origin != nil && !origin.Private
}

// fromMesh gets content from a neighbour, as a delta, or whole with the help of a node.
func (m *Mirror) fromMesh(ctx context.Context, c api.Content, h hint, p *contentstore.Progress) (from string, err error) {
	defer m.roles.CompareAndDelete(c.SHA256, roleAsks)
	if !h.secret {
		from, err = m.inSite(ctx, c, h.base, p)
	}
	if err == nil && from != "" && from != "delta" && from != "stick" { // from a neighbour
		m.noteSmall(ctx, c, h, 0)
	}
	if from != "" || err != nil {
		return from, err
	}
	err = m.paid(ctx, c, h, func(ctx context.Context) error {
		m.fromNodes.Store(c.SHA256, h.purpose(c))
		defer m.fromNodes.Delete(c.SHA256)
		return m.overLink(ctx, func(ctx context.Context) (err error) {
			from, err = m.fromNode(ctx, c, h, p)
			return err
		})
	})
	if err == nil {
		m.noteSmall(ctx, c, h, c.Size)
	}
	return from, err
}

// noteSmall records how much of small content has crossed the link, unless each machine has to fetch it. The swarm
// records large content itself.
func (m *Mirror) noteSmall(ctx context.Context, c api.Content, h hint, crossed int64) {
	if c.Size <= api.SmallContent && !h.secret && !c.Restricted() {
		m.cfg.Swarm.NoteFile(ctx, c.SHA256, c.Size, crossed)
	}
}

// source returns a node as the source of content.
func (m *Mirror) source(ctx context.Context, addr string, c api.Content, h hint) contentstore.Source {
	length := longRequest
	if c.Size > api.SmallContent {
		length = shortRequest
	}
	return contentstore.Source{
		Client: m.node(addr), InRegion: h.secret,
		Patience: m.cfg.Swarm.Patience,
		Awaits: func(infoHash string) bool { // a piece that a neighbour has claimed must not hide an outage from a command
			return m.cfg.Swarm.Awaits(infoHash) && (!m.Patient(ctx) || !m.pollsFail())
		},
		Stalled:     m.whenStalled(contentstore.Request{Content: c, InRegion: h.secret}),
		RequestTurn: m.requestTurn(h.purpose(c), length),
		SwarmTurn: func(ctx context.Context) (func(), error) {
			return m.queue.wait(ctx, c.Size, m.ranking(h.purpose(c)), func() bool { return !h.secret && m.seededInSite(ctx, c) })
		},
		Lead: min(leadTrips*m.cfg.Swarm.RoundTrip(), maxLead),
	}
}

// fromNode gets content from a node of the region, or with its help from the swarm.
func (m *Mirror) fromNode(ctx context.Context, c api.Content, h hint, p *contentstore.Progress) (from string, err error) {
	err = m.errNoNode()
	for id, addr := range m.usableNodes() {
		var got api.Transfer
		got, err = m.store.Pull(ctx, m.source(ctx, addr, c, h), c, p)
		if earlier, ok := m.unfinished.LoadAndDelete(c.SHA256); ok {
			got.Add(earlier.(api.Transfer)) //nolint:forcetypeassert // it has no other
		}
		if err != nil && got.Done > 0 && c.Size > api.SmallContent {
			m.unfinished.Store(c.SHA256, got)
		}
		if err == nil {
			m.count(api.MirrorUsage{Contents: 1, FromPeers: got.FromPeers, FromNodes: got.FromNodes + got.FromFallback})
			return id, nil
		}
		// Another node may keep an image that its registry has deleted.
		if code := api.CodeOf(err); ctx.Err() != nil || code == api.CodeDenied || code == api.CodeNotFound && !c.Restricted() || code == api.CodeTooLarge {
			break // another node cannot help
		}
	}
	return "", err
}
