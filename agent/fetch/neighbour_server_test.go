package fetch

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/net/meter"
	"redflag/p2p/contentstore"
	"redflag/p2p/infodict"
)

// Neighbours get small content that this machine has or can get, but no parts of private
// images.
func TestWhatNeighboursGet(t *testing.T) {
	log := hclog.NewNullLogger()
	store, err := contentstore.Open(contentstore.Config{
		Dir: t.TempDir(), Quota: func() int64 { return 1 << 20 }, Free: func() int64 { return 1 << 30 }, Logger: log,
	})
	require.NoError(t, err)
	f := offlineFetcher(t)
	f.cache.store = store
	f.cache.fetches = contentstore.NewFetches(contentstore.FetchesConfig{Store: store, Logger: log})
	t.Cleanup(f.cache.fetches.Close)
	content := func(text string) api.Content {
		sum := sha256.Sum256([]byte(text))
		return api.Content{SHA256: hex.EncodeToString(sum[:]), Size: int64(len(text)), Origins: []string{"https://deb.example.org/" + text}}
	}
	here := content("here")
	require.NoError(t, os.WriteFile(store.Partial(here.SHA256), []byte("here"), 0o600))
	require.NoError(t, store.AddFile(store.Partial(here.SHA256), contentstore.ItemOf(here)))

	server := f.newNeighbourServer()
	server.describe = func(_ context.Context, o api.ImageObject) (d api.ImageDescriptor, err error) {
		if o.Repository != "public" {
			err = errNotHere()
		}
		return d, err
	}
	handler := server.handler()
	request := func(method, path string, c api.Content) (int, string) {
		body, err := json.Marshal(c)
		require.NoError(t, err)
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequest(method, path, bytes.NewReader(body)))
		return w.Code, w.Body.String()
	}
	code, body := request(http.MethodPost, contentstore.PathContents+"?have=true", here)
	require.Equal(t, http.StatusOK, code)
	require.JSONEq(t, `{"seeds": true}`, body)
	code, body = request(http.MethodGet, contentstore.PathContents+"/"+here.SHA256, here)
	require.Equal(t, http.StatusOK, code)
	require.Equal(t, "here", body)

	away, large := content("away"), content("large")
	large.Size = api.SmallContent + 1
	for _, c := range []api.Content{away, large} {
		code, _ = request(http.MethodPost, contentstore.PathContents+"?have=true", c)
		require.Equal(t, http.StatusNotFound, code)
	}
	code, _ = request(http.MethodPost, contentstore.PathContents, away)
	require.NotEqual(t, http.StatusOK, code)
	code, _ = request(http.MethodPost, contentstore.PathContents+"?have=true", away)
	require.Equal(t, http.StatusNotFound, code, "a fetch counts only while it is with a node")
	f.downloads.fromNodes.Store(large.SHA256, meter.Packages)
	code, body = request(http.MethodPost, contentstore.PathContents+"?have=true", large)
	require.Equal(t, http.StatusOK, code)
	require.JSONEq(t, `{}`, body, "a neighbour must still wait for its turn: the file has not crossed the link")

	layer := content("layer")
	in := func(repository string, c api.Content) string {
		o := api.ImageObject{Registry: "registry.example.org", Repository: repository, Kind: api.ImageBlobs, Reference: "sha256:" + c.SHA256}
		return o.URL()
	}
	layer.Origins = []string{in("private", layer)}
	require.NoError(t, os.WriteFile(store.Partial(layer.SHA256), []byte("layer"), 0o600))
	require.NoError(t, store.AddFile(store.Partial(layer.SHA256), contentstore.ItemOf(layer)))
	for origin, want := range map[string]int{
		in("public", layer): http.StatusOK, in("private", layer): http.StatusNotFound,
		in("public", here): http.StatusNotFound, here.Origins[0]: http.StatusNotFound,
	} {
		layer.Origins = []string{origin}
		code, _ = request(http.MethodPost, contentstore.PathContents, layer)
		require.Equal(t, want, code, origin)
		code, _ = request(http.MethodGet, contentstore.PathContents+"/"+layer.SHA256+"?origin="+url.QueryEscape(origin), layer)
		require.Equal(t, want, code, origin)
	}
}

func TestLargeLayersNeedAProof(t *testing.T) {
	log := hclog.NewNullLogger()
	store, err := contentstore.Open(contentstore.Config{Dir: t.TempDir(), Logger: log})
	require.NoError(t, err)
	layer := bytes.Repeat([]byte("private"), api.SmallContent/6)
	sum := sha256.Sum256(layer)
	item := contentstore.Item{SHA256: hex.EncodeToString(sum[:]), Size: int64(len(layer)), Restricted: true}
	require.NoError(t, os.WriteFile(store.Partial(item.SHA256), layer, 0o600))
	require.NoError(t, store.AddFile(store.Partial(item.SHA256), item))
	torrent, err := infodict.Make(bytes.NewReader(layer), item.Size)
	require.NoError(t, err)

	handler := (&neighbourServer{id: "a1", cache: &cache{store: store}, sticks: &sticks{}}).handler()
	for proof, want := range map[string]int{
		infoHashProof("a1", torrent.InfoHash): http.StatusOK,
		infoHashProof("a2", torrent.InfoHash): http.StatusNotFound, // a2 has claimed to lend it
		infoHashProof("a1", item.SHA256):      http.StatusNotFound,
		"":                                    http.StatusNotFound,
	} {
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, contentstore.PathContents+"/"+item.SHA256+"?proof="+proof, nil))
		require.Equal(t, want, w.Code)
		require.Equal(t, want == http.StatusOK, bytes.Equal(layer, w.Body.Bytes()))
	}
}
