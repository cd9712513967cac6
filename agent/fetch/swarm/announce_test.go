package swarm

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
)

// Over a satellite link, every answer from a node takes longer than a machine with neighbours will wait.
func TestSlowAnswerOfANodeIsUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Swarm{cfg: Config{Logger: hclog.NewNullLogger()}}
		near, node := api.SwarmPeer{ID: "till", SameSite: true}, api.SwarmPeer{ID: "n1", Node: true}
		s.site.see([]api.SwarmPeer{near}, time.Now())
		s.site.ended = time.Now()
		request := make(chan answer, 1)
		time.AfterFunc(nodePatience+time.Second, func() {
			request <- answer{AnnounceResponse: api.AnnounceResponse{Peers: []api.SwarmPeer{node}}}
		})
		a := &announcer{swarm: s, pending: request}
		for _, want := range [][]api.SwarmPeer{{near}, {node, near}} {
			resp, err := a.announce(t.Context(), "hash", 1)
			require.NoError(t, err)
			require.Equal(t, want, resp.Peers)
		}
	})
}
