package payloads

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"strings"

	"redflag/api"
	"redflag/node/access"
	"redflag/node/web"
)

// Servable returns the artifact with the info hash in the request's path, if this node
// has the complete payload. It also marks the payload as needed.
func (p *Store) Servable(r *http.Request) (api.Artifact, error) {
	hash := r.PathValue("hash")
	if !web.ValidInfoHash(hash) || !p.Published(hash) {
		return api.Artifact{}, api.Errorf(api.CodeNotFound, "no artifact has info hash %.40q", hash)
	}
	p.RequestFor(cmp.Or(access.Identity(r.Context()).Region, p.replica.Region), hash) // an operator has no region
	if !p.Swarm.Has(hash) {
		return api.Artifact{}, api.Errorf(api.CodeUnavailable, "node %s does not have the complete payload yet", p.replica.ID).
			WithHint("use another node, or try again later")
	}
	return p.Artifact(hash), nil
}

// Download sends a complete payload to an operator, who makes a delta from it, or packs a
// bundle for machines without a network. The caller must verify the SHA-256.
func (p *Store) Download(r *http.Request) (any, error) { return p.stream(r, r.PathValue("sha256")) }

// Target is Download at the path that standard TUF clients expect. The file is called
// SHA256.VERSION, because the repository has consistent snapshots.
func (p *Store) Target(r *http.Request) (any, error) {
	sum, _, _ := strings.Cut(r.PathValue("file"), ".")
	return p.stream(r, sum)
}

func (p *Store) stream(r *http.Request, sum string) (any, error) {
	for _, a := range p.replica.State().Artifacts() {
		if a.SHA256 != sum || !p.metadata.SignedInside(r.Context(), a.Name, a.Version) {
			continue
		}
		p.Request(a.InfoHash)
		if !p.Swarm.Has(a.InfoHash) {
			return nil, api.Errorf(api.CodeUnavailable, "node %s does not have %s %s yet", p.replica.ID, a.Name, a.Version).
				WithHint("try again later, or use another node with --server")
		}
		f, err := p.Swarm.Open(a.InfoHash)
		if err != nil {
			return nil, err
		}
		p.audit.Later(r, access.OperatorID(r), r.Pattern, r.URL.Path, fmt.Sprintf("%s %s, %d bytes", a.Name, a.Version, a.Length))
		return web.Stream{Name: a.Name + "-" + a.Version, Size: a.Length, Close: f.Close, Write: func(w io.Writer) error {
			_, err := io.Copy(w, f)
			return err
		}}, nil
	}
	return nil, api.Errorf(api.CodeNotFound, "no artifact has SHA-256 %s", sum).WithHint("list the published artifacts: redflag artifacts")
}
