package local

import (
	"context"
	"net/http"
	"time"

	"redflag/api"
)

// The local routes for a Link. They spare the disk a copy, but only within the agent's data directory.
const (
	PathLinkIn  = "/v1/links/in"
	PathLinkOut = "/v1/links/out"
)

// Link asks for a hard link between content in the mirror and a file.
type Link struct {
	Content api.Content `json:"content"`
	Path    string      `json:"path"`
}

// GiveLink is GiveFile without a copy. After an error, Give may still work.
func (a *Agent) GiveLink(ctx context.Context, c api.Content, path string) error {
	return a.link(ctx, PathLinkIn, Link{Content: c, Path: path})
}

// GetLink is GetUpdate for a file that nobody changes in place. It makes a hard link if it can, and else a copy.
func (a *Agent) GetLink(ctx context.Context, r Request, path string) error {
	state, err := a.await(ctx, r, func(int64) {})
	if err != nil {
		return err
	}
	if a.link(ctx, PathLinkOut, Link{Content: r.Content, Path: path}) != nil {
		return a.download(ctx, r.Content, path, state.Modified)
	}
	return setModified(path, state.Modified)
}

func (a *Agent) link(ctx context.Context, route string, l Link) error {
	ctx, cancel := context.WithTimeout(ctx, timeToVerify(l.Content))
	defer cancel()
	return a.client.Do(ctx, http.MethodPost, route, l, nil)
}

// timeToVerify returns how long the agent may take to read all of c.
func timeToVerify(c api.Content) time.Duration {
	return patience + time.Second*time.Duration(c.Size>>20)
}
