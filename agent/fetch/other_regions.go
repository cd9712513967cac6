package fetch

import (
	"context"
	"errors"
	"iter"
	"net/http"

	"redflag/api"
	"redflag/internal/registry"
	"redflag/p2p/contentstore"
)

// What any living node has, every machine may get. Normally a node of the machine's region, or its stand-in, fetches that for
// it. If that node has no room or is out of reach, and the origin fails too, a command's file comes from another region directly.

// otherNodes returns clients of the nodes of other regions that are not silent, the best first.
func (m *Mirror) otherNodes() iter.Seq[*api.Client] {
	return func(yield func(*api.Client) bool) {
		for _, n := range m.cfg.Nodes.Others() {
			if m.reach.silentSince(n.Addr).IsZero() && !yield(m.node(n.Addr)) {
				return
			}
		}
	}
}

var errNoOtherRegion = errors.New("no node of another region has the file")

// fromOtherRegion gets content from the nearest node of another region that has it, in the same way as from an origin.
func (m *Mirror) fromOtherRegion(ctx context.Context, c api.Content, h hint, p *contentstore.Progress) (from string, err error) {
	ctx = m.authorize(ctx, errandOf(ctx).origin.Load())
	for node := range m.otherNodes() {
		if !m.nodeHas(ctx, node, c) {
			continue
		}
		source := &Origin{Content: c, Private: registry.TokenOf(ctx) != "", Open: func(ctx context.Context, at int64) (*http.Response, error) {
			return contentstore.Source{Client: node}.Get(ctx, c, at)
		}}
		_, err := m.fromOrigin(ctx, c, h, source, p)
		return "another region", err
	}
	return "", errNoOtherRegion
}

func (m *Mirror) nodeHas(ctx context.Context, node *api.Client, c api.Content) (has bool) {
	ctx, watch := contentstore.WatchStall(ctx, m.cfg.Swarm.Patience)
	defer watch.Stop()
	return node.Do(ctx, http.MethodGet, contentstore.PathContents+"/"+c.SHA256+"/complete", nil, &has) == nil && has
}

// describeInOtherRegion asks the nearest node of another region that answers about an object of a registry.
func (m *Mirror) describeInOtherRegion(ctx context.Context, o api.ImageObject) (d api.ImageDescriptor, ok bool) {
	ctx, watch := contentstore.WatchStall(ctx, m.cfg.Swarm.Patience)
	defer watch.Stop()
	for node := range m.otherNodes() {
		err := node.Do(ctx, http.MethodPost, contentstore.PathImages, o, &d)
		if !interrupted(err) {
			return d, err == nil
		}
	}
	return d, false
}
