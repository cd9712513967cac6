package registry

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	server "github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/stretchr/testify/require"

	"redflag/api"
)

// serve starts a registry. change may answer a request instead, or change the response.
func serve(t *testing.T, change func(next http.Handler, w http.ResponseWriter, r *http.Request)) string {
	t.Helper()
	next := server.New(server.Logger(log.New(io.Discard, "", 0)))
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { change(next, w, r) }))
	t.Cleanup(srv.Close)
	return strings.TrimPrefix(srv.URL, "http://")
}

func push(t *testing.T, registry, ref string) v1.Image {
	t.Helper()
	img, err := random.Image(100_000, 1)
	require.NoError(t, err)
	to, err := name.ParseReference(registry + "/" + ref)
	require.NoError(t, err)
	require.NoError(t, remote.Write(to, img))
	return img
}

func TestHead(t *testing.T) {
	var heads atomic.Int32
	var bare atomic.Bool
	host := serve(t, func(next http.Handler, w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodHead {
			heads.Add(1)
			if bare.Load() { // as some registries do
				w.Header().Set("Content-Type", "application/vnd.oci.image.manifest.v1+json")
				return
			}
		}
		next.ServeHTTP(w, r)
	})
	c := New(http.DefaultTransport.(*http.Transport).Clone(), nil)
	tag := api.ImageObject{Registry: host, Repository: "app", Kind: api.ImageManifests, Reference: "latest"}
	_, err := c.Head(t.Context(), tag)
	require.Equal(t, api.CodeNotFound, api.CodeOf(err))
	for _, without := range []bool{false, true} {
		bare.Store(false)
		img := push(t, host, "app:latest")
		bare.Store(without)
		digest, err := img.Digest()
		require.NoError(t, err)
		d, err := c.Head(t.Context(), tag)
		require.NoError(t, err)
		require.Equal(t, digest.Hex, d.SHA256, "a tag is looked up each time")
		before := heads.Load()
		o, ok := api.ImageOrigin(d.Origins[0])
		require.True(t, ok)
		again, err := c.Head(t.Context(), o)
		require.NoError(t, err)
		require.Equal(t, d, again)
		require.Equal(t, before, heads.Load(), "the answer for a digest is remembered")
	}
	other := tag
	other.Repository = "invented"
	_, err = c.Head(t.Context(), other)
	require.Equal(t, api.CodeNotFound, api.CodeOf(err))
}

// cut ends a response after some bytes.
type cut struct {
	http.ResponseWriter
	left int
}

func (c *cut) Write(b []byte) (int, error) {
	if c.left -= len(b); c.left < 0 {
		panic(http.ErrAbortHandler)
	}
	return c.ResponseWriter.Write(b)
}

func TestReaderContinuesAfterABrokenConnection(t *testing.T) {
	var gets atomic.Int32
	host := serve(t, func(next http.Handler, w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/blobs/") && gets.Add(1) == 1 {
			w = &cut{w, 50_000}
		}
		next.ServeHTTP(w, r)
	})
	layers, err := push(t, host, "app:1").Layers()
	require.NoError(t, err)
	digest, err := layers[0].Digest()
	require.NoError(t, err)
	size, err := layers[0].Size()
	require.NoError(t, err)
	r := New(http.DefaultTransport.(*http.Transport).Clone(), nil).
		Read(t.Context(), api.ImageObject{Registry: host, Repository: "app", Kind: api.ImageBlobs, Reference: digest.String()}, 0, size)
	defer r.Close()
	var got bytes.Buffer
	_, err = io.Copy(&got, r)
	require.NoError(t, err)
	sum := sha256.Sum256(got.Bytes())
	require.Equal(t, digest.Hex, hex.EncodeToString(sum[:]))
	require.EqualValues(t, 2, gets.Load())
}
