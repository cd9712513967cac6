package stick

import (
	"context"
	"io"
	"net/http"
	"net/url"

	"redflag/api"
)

// PathContents is the operators' route to the mirror of a node.
const PathContents = "/v1/mirror/contents"

// Fetch passes one of api.Files.Contents to take, which must verify it. A node that lacks it fetches it first.
func Fetch(ctx context.Context, client *api.Client, c api.Content, take func(io.Reader) error) error {
	download := func() error {
		path := PathContents + "/" + c.SHA256 + "?" + url.Values{"origin": c.Origins}.Encode()
		return client.Download(ctx, path, func(body io.Reader, _ int64) error { return take(body) })
	}
	if err := download(); api.CodeOf(err) != api.CodeNotFound {
		return err
	}
	if err := Add(ctx, client, c); err != nil {
		return err
	}
	return download()
}

// Add returns when the mirror of the client's node has content, from an upload or from its origins.
func Add(ctx context.Context, client *api.Client, c api.Content) error {
	for {
		var state api.MirrorFetch
		if err := client.Do(ctx, http.MethodPost, PathContents, c, &state); err != nil || state.Ready {
			return err
		}
	}
}
