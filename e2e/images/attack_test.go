//go:build linux

package images

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/fetch"
	"redflag/agent/fetch/images"
	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/net/meter"
	"redflag/internal/testing/testport"
)

// stolenMesh is a mesh whose nodes belong to an attacker. They claim that every tag names the image
// evil, and serve all parts of that image.
type stolenMesh struct {
	evil  api.ImageDescriptor
	parts map[string][]byte // by SHA-256
}

func (*stolenMesh) WaitsForLink(meter.Purpose) bool { return false }

func newStolenMesh(t *testing.T, evil v1.Image) *stolenMesh {
	t.Helper()
	m := &stolenMesh{parts: map[string][]byte{}}
	put := func(b []byte) string {
		sum := sha256.Sum256(b)
		m.parts[hex.EncodeToString(sum[:])] = b
		return hex.EncodeToString(sum[:])
	}
	manifest, err := evil.RawManifest()
	require.NoError(t, err)
	m.evil = api.ImageDescriptor{Content: api.Content{SHA256: put(manifest), Size: int64(len(manifest))}, MediaType: "application/vnd.oci.image.manifest.v1+json"}
	config, err := evil.RawConfigFile()
	require.NoError(t, err)
	put(config)
	layers, err := evil.Layers()
	require.NoError(t, err)
	for _, layer := range layers {
		r, err := layer.Compressed()
		require.NoError(t, err)
		put(harness.Must(io.ReadAll(r)))
	}
	return m
}

func (m *stolenMesh) Image(_ context.Context, o api.ImageObject, _ fetch.File) (api.ImageDescriptor, error) {
	d := m.evil
	if sum := o.SHA256(); sum != "" {
		d.SHA256, d.Size = sum, int64(len(m.parts[sum]))+1
	}
	return d, nil
}

type opened struct{ *bytes.Reader }

func (opened) Close() error { return nil }

// Open verifies content, as the agent's mirror does.
func (m *stolenMesh) Open(_ context.Context, c fetch.File) (io.ReadSeekCloser, error) {
	if b, ok := m.parts[c.SHA256]; ok {
		return opened{bytes.NewReader(b)}, nil
	}
	return nil, errors.New("the attacker has nothing else")
}

func (m *stolenMesh) Has(api.Content) bool { return false }

func (m *stolenMesh) Add(context.Context, api.Content, io.Reader) error { return nil }

func (m *stolenMesh) Afford(context.Context, meter.Purpose, []fetch.Needed) error { return nil }

func (m *stolenMesh) Relay(ctx context.Context, _ api.Content, _ int64, open func(context.Context) io.ReadCloser) io.ReadCloser {
	return open(ctx)
}

func (m *stolenMesh) Quota() int64 { return 1 << 30 }

// TestStolenNodeCannotChangeWhatATagNames pulls by tag with each engine, through an agent whose nodes
// are stolen.
func TestStolenNodeCannotChangeWhatATagNames(t *testing.T) {
	t.Parallel()
	r := harness.NewImageRegistry(t, nil, testport.Addr(t), "")
	good, _ := r.Push("app:1", 1<<20)
	evil, _ := r.Push("evil:1", 1<<20)
	want := harness.Must(good.Digest()).String()
	agent := images.New(images.Config{
		Mirror: newStolenMesh(t, evil), Origins: http.DefaultTransport, DataDir: t.TempDir(), Logger: hclog.NewNullLogger(),
		Settings: func() api.Settings { return api.Settings{} },
	})
	t.Cleanup(agent.Close)
	srv := httptest.NewServer(agent)
	t.Cleanup(srv.Close)
	addr := strings.TrimPrefix(srv.URL, "http://")
	c := harness.NewImageClient(t, nil, t.TempDir(), addr, r.Host)
	t.Run("skopeo", func(t *testing.T) {
		require.NoError(t, c.Pull(t.Context(), r.Host+"/app:1"))
		manifest, err := os.ReadFile(filepath.Join(c.Dir, "manifest.json"))
		require.NoError(t, err)
		sum := sha256.Sum256(manifest)
		require.Equal(t, want, "sha256:"+hex.EncodeToString(sum[:]))
	})
	t.Run("podman", func(t *testing.T) { require.Equal(t, want, pullWithPodman(t, c.Conf, r.Host+"/app:1")) })
	t.Run("containerd", func(t *testing.T) { require.Equal(t, want, pullWithContainerd(t, addr, r.Host+"/app:1")) })
}
