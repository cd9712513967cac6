package access

import (
	"net/http"

	"redflag/api"
	"redflag/node/replica"
)

// withoutKey completes a request from a version whose callers had no keys: the node creates the key and
// returns it as an API token. The node sees such a token with each request anyway. withoutKey
// returns nil for all other requests.
func (g *Guard) withoutKey(r *http.Request, req *api.CreateOperatorRequest) *api.OperatorKey {
	if len(req.PublicKey) > 0 || req.Role == api.OperatorAdmin || replica.RequestOf(r.Context()) != nil {
		return nil
	}
	cluster, err := g.replica.Founded()
	if err != nil {
		return nil
	}
	key := api.NewOperatorKey(cluster.ID, req.ID)
	req.PublicKey, req.Token = key.Public(), true
	return &key
}
