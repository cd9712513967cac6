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
	// Versions are those of the request, with their status.
	Versions []Version `json:"versions,omitempty"`
}

// Carried is the request that ends an import.
type Carried struct {
	Versions []Version `json:"versions,omitempty"`
}

// Version is what some files are for, as their stick claims.
type Version struct {
	Artifact string `json:"artifact"`
	Version  string `json:"version"`
	// Files is how many of its files are imported, and Missing how many are not.
	Files   int `json:"files"`
	Missing int `json:"missing,omitempty"`
	// Status says, for people, what the site does with it.
	Status string `json:"status,omitempty"`
}

// Unasked begins the Status of a version that no command needs.
const Unasked = "no command asks for it"

// Renew reports whether the agent has imported content before. It then keeps that as if it were imported now.
func (a *Agent) Renew(ctx context.Context, c api.Content) (has bool, err error) {
	err = a.client.Do(ctx, http.MethodPost, importPath(c), struct{}{}, &has)
	return has, err
}

// Import gives the agent content from a stick. The error has api.CodeInvalid if r has other bytes.
func (a *Agent) Import(ctx context.Context, c api.Content, r io.Reader) error {
	return a.client.Upload(ctx, importPath(c), r, c.Size, &struct{}{})
}

// EndImport makes the commands of the site look at the imported files, and asks what they do with versions.
func (a *Agent) EndImport(ctx context.Context, versions []Version) (done Imported, err error) {
	err = a.client.Do(ctx, http.MethodPost, PathImports, Carried{versions}, &done)
	return done, err
}

func importPath(c api.Content) string {
	return PathImports + "/" + c.SHA256 + "?" + ParamSize + "=" + strconv.FormatInt(c.Size, 10)
}
