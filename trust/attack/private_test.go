package attack

import (
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/testwait"
	"redflag/p2p/contentstore"
)

// privateLayer requests a layer of an image that has become private, with the certificate of a stolen
// node and under the address of another allowed file.
func privateLayer(t *testing.T, n *realNode) {
	t.Helper()
	machine, err := n.enrol(n.token(1), "puller", nil)
	require.NoError(t, err)
	courier := n.enrolNode("courier")
	for _, size := range []int{600, api.SmallContent + 1} { // over HTTP, and through the swarm
		requestPrivateLayer(t, n, machine, courier, strings.Repeat("s", size))
	}
}

func requestPrivateLayer(t *testing.T, n *realNode, machine, courier *api.Client, layer string) {
	t.Helper()
	sum := sha256.Sum256([]byte(layer))
	digest := hex.EncodeToString(sum[:])
	var private atomic.Bool
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case private.Load():
			w.WriteHeader(http.StatusUnauthorized)
		case strings.HasSuffix(r.URL.Path, digest):
			w.Header().Set("Content-Length", strconv.Itoa(len(layer)))
			_, _ = io.WriteString(w, layer)
		}
	}))
	defer registry.Close()
	host := strings.TrimPrefix(registry.URL, "http://")
	n.set(api.SettingMirrorOrigins, host)
	request := func(c *api.Client, origin string) (state api.ContentState, err error) {
		err = c.Do(t.Context(), http.MethodPost, contentstore.PathContents, api.Content{SHA256: digest, Size: int64(len(layer)), Origins: []string{origin}}, &state)
		return state, err
	}
	require.Eventually(t, func() bool {
		state, err := request(machine, "https://"+host+"/v2/shop/app/blobs/sha256:"+digest)
		return err == nil && state.Ready
	}, testwait.Patience, 50*time.Millisecond)

	private.Store(true)
	var has api.ContentState
	require.NoError(t, courier.Do(t.Context(), http.MethodGet, "/v1/mesh/contents/"+digest, nil, &has))
	require.Empty(t, has.InfoHash, "the swarm serves a layer to every member that knows its torrent")
	for name, caller := range map[string]*api.Client{"a machine": machine, "a node": courier} {
		_, err := request(caller, "http://"+host+"/pool/bash.deb")
		require.Equal(t, api.CodeNotFound, api.CodeOf(err), name)
		_, err = caller.Raw(t.Context(), contentstore.PathContents+"/"+digest, api.SmallContent)
		require.Equal(t, api.CodeNotFound, api.CodeOf(err), name)
	}
}
