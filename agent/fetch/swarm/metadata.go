package swarm

import (
	"context"
	"net/http"

	"redflag/api"
	"redflag/trust"
)

// A machine needs the signed metadata of a payload before its first piece. While no node answers, it
// gets the metadata from its neighbours, and verifies it just like metadata from a node.

// pathMetadata is the route of metadata files, as on a node.
const pathMetadata = "/v1/tuf/"

// MetadataSources returns a source of signed metadata for each neighbour.
func (s *Swarm) MetadataSources(ctx context.Context) (list []trust.FetchFunc) {
	client := s.NeighbourClient()
	client.Timeout = 2 * contentTimeout
	for _, addr := range s.Neighbours(ctx) {
		neighbour := api.MemberClient(client, "https://"+addr)
		list = append(list, func(ctx context.Context, name string, maxLength int64) ([]byte, error) {
			defer client.CloseIdleConnections()
			return neighbour.Raw(ctx, pathMetadata+name, maxLength)
		})
	}
	return list
}

// serveMetadata answers a neighbour's request for a metadata file.
func (s *Swarm) serveMetadata(w http.ResponseWriter, name string) {
	w.Header().Set("Content-Type", "application/json")
	b, err := s.cfg.Metadata(name)
	if err != nil {
		w.WriteHeader(http.StatusNotFound)
		b = []byte(`{"code":"` + api.CodeNotFound + `"}`)
	}
	_, _ = w.Write(b)
}
