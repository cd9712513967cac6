package registry

import (
	"context"
	"net/http"

	"redflag/api"
	"redflag/internal/net/outbound"
)

// Read returns a reader for an object of the given size, from an offset on. The caller closes it, and must
// verify the digest of the whole object.
func (c *Client) Read(ctx context.Context, o api.ImageObject, at, size int64) *outbound.Reader {
	return outbound.NewReader(ctx, at, size, func(ctx context.Context, at int64) (*http.Response, error) { return c.Get(ctx, o, at, -1) })
}
