package swarm

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"time"

	"redflag/api"
)

// A machine that reaches no node after a change asks its neighbours whether they do.

const (
	pathContact    = "/v1/contact"
	maxWitnesses   = 3
	witnessTimeout = 15 * time.Second
)

// Witnesses returns the addresses of a few neighbours.
func (s *Swarm) Witnesses(ctx context.Context) []string {
	addrs := slices.Sorted(maps.Values(s.Neighbours(ctx)))
	return addrs[:min(len(addrs), maxWitnesses)]
}

// ReachesNode reports whether a neighbour says that it can reach a node. No answer counts as no.
func (s *Swarm) ReachesNode(ctx context.Context, addr string) (reaches bool) {
	ctx, cancel := context.WithTimeout(ctx, witnessTimeout)
	defer cancel()
	client := s.NeighbourClient()
	defer client.CloseIdleConnections()
	err := api.MemberClient(client, "https://"+addr).Do(ctx, http.MethodGet, pathContact, nil, &reaches)
	return err == nil && reaches
}
