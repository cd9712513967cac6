package local

import (
	"context"
	"io"
	"net/http"
	"strconv"

	"redflag/api"
)

// PathImports is the route of the files from a stick. Below it, at the SHA-256, PUT adds one, and POST keeps one that is
// there for longer. POST to it ends an import. Neighbours use the same path on the swarm's port.
const PathImports = "/v1/imports"

// Imported is the answer to the end of an import.
type Imported struct {
	// Neighbours is the number of the site's other machines that have heard of the files.
	Neighbours int `json:"neighbours"`
}

// Renew reports whether the agent has imported content before. It then keeps that as if it were imported now.
func (a *Agent) Renew(ctx context.Context, c api.Content) (has bool, err error) {
	err = a.client.Do(ctx, http.MethodPost, importPath(c), struct{}{}, &has)
	return has, err
}

// Import gives the agent content from a stick. The error has api.CodeInvalid if r has other bytes.
func (a *Agent) Import(ctx context.Context, c api.Content, r io.Reader) error {
	return a.client.Upload(ctx, importPath(c), r, c.Size, &struct{}{})
}

// EndImport makes the commands of the site that wait for a download look again.
func (a *Agent) EndImport(ctx context.Context) (done Imported, err error) {
	err = a.client.Do(ctx, http.MethodPost, PathImports, struct{}{}, &done)
	return done, err
}

func importPath(c api.Content) string {
	return PathImports + "/" + c.SHA256 + "?" + ParamSize + "=" + strconv.FormatInt(c.Size, 10)
}
