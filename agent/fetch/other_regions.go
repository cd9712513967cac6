package fetch

import (
	"context"
	"errors"
	"net/http"

	"redflag/api"
	"redflag/p2p/contentstore"
)

// A machine can get every file that any running node has. Normally a node of its own region fetches the file for it. If that
// node has no room or cannot be reached, and the origin fails too, a command downloads the file from another region directly.

var errNoOtherRegion = errors.New("no node of another region has the file")

// fromOtherRegion downloads a file from the nearest node that has the file in another region. That node is treated like an origin
// server, so that only one machine of the site downloads the file.
func (f *Fetcher) fromOtherRegion(ctx context.Context, d *download, file File, p *contentstore.Progress) (Source, error) {
	c := file.Content
	f.reach.renewToken(ctx, d)
	for node := range f.reach.otherNodes(d) {
		if !f.reach.nodeHas(ctx, node, c) {
			continue
		}
		source := &Origin{Content: c, Private: d.currentToken() != "", Open: func(ctx context.Context, at int64) (*http.Response, error) {
			return contentstore.Source{Client: node}.Get(ctx, c, at)
		}}
		_, err := f.fromOrigin(ctx, d, file, source, p)
		return Source{Kind: OtherRegion}, err
	}
	return tryNext, errNoOtherRegion
}

// describeInOtherRegion asks the nodes of other regions, the nearest first, for the hash and size of an object of a registry.
// The first node that answers decides.
func (f *Fetcher) describeInOtherRegion(ctx context.Context, caller *download, o api.ImageObject) (d api.ImageDescriptor, ok bool) {
	ctx, watch := contentstore.WatchStall(ctx, f.cfg.Swarm.Patience)
	defer watch.Stop()
	for node := range f.reach.otherNodes(caller) {
		err := node.Do(ctx, http.MethodPost, contentstore.PathImages, o, &d)
		if !isInterruption(err) {
			return d, err == nil
		}
	}
	return d, false
}
