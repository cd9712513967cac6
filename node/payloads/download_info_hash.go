package payloads

import (
	"net/http"

	"redflag/api"
)

// DownloadByInfoHash is Download for a caller that knows the info hash of a payload.
func (p *Store) DownloadByInfoHash(r *http.Request) (any, error) {
	hash := r.PathValue("hash")
	for _, a := range p.replica.State().Artifacts() {
		if a.InfoHash == hash {
			return p.stream(r, a.SHA256)
		}
	}
	return nil, api.Errorf(api.CodeNotFound, "no artifact has info hash %.64q", hash).WithHint("list the published artifacts: redflag artifacts")
}
