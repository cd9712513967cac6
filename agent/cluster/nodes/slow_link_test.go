package nodes

import (
	"compress/gzip"
	"crypto/tls"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"redflag/api"
)

// clientBehind returns a client whose only node is a round trip away.
func clientBehind(roundTrip time.Duration, addr string, conf *tls.Config) *Client {
	list := NewList("eu", []string{addr}, nil)
	list.rtt.Observe(list.inUse().ID, roundTrip)
	return NewClient(list, func(string) *tls.Config { return conf }, hclog.NewNullLogger())
}

func TestAnnouncesAreCompressedOnlyOnASlowLink(t *testing.T) {
	node := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Accept") != gzipped {
			assert.NoError(t, json.NewEncoder(w).Encode(api.AnnounceResponse{Peers: []api.SwarmPeer{{ID: "plain"}}}))
			return
		}
		w.Header().Set("Content-Type", gzipped)
		packed := gzip.NewWriter(w)
		assert.NoError(t, json.NewEncoder(packed).Encode(api.AnnounceResponse{Peers: []api.SwarmPeer{{ID: "packed"}}}))
		assert.NoError(t, packed.Close())
	}))
	defer node.Close()
	trusting, ok := node.Client().Transport.(*http.Transport)
	require.True(t, ok)
	trusting.TLSClientConfig.ServerName = "example.com"
	for roundTrip, want := range map[time.Duration]string{20 * time.Millisecond: "plain", time.Second: "packed"} {
		m := clientBehind(roundTrip, node.Listener.Addr().String(), trusting.TLSClientConfig)
		resp, err := m.Announce(t.Context(), api.SiteSwarm, api.AnnounceRequest{})
		require.NoError(t, err)
		require.Equal(t, want, resp.Peers[0].ID)
	}
}

func TestARequestWaitsForTheConnectionNoLongerThanAHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := clientBehind(time.Second, "192.0.2.1:7420", nil)
		began := time.Now()
		time.AfterFunc(time.Second, m.awaitConnection(t.Context()))
		defer m.awaitConnection(t.Context())()
		require.Equal(t, time.Second, time.Since(began), "the second request follows the first")
		m.awaitConnection(t.Context())()
		require.Equal(t, 4*time.Second, time.Since(began), "the third opens a connection of its own")
	})
}
