package images

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	server "github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/validate"
	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/fetch"
	"redflag/api"
	"redflag/internal/net/meter"
	"redflag/internal/testing/testwait"
)

// alone is the mirror of a machine that reaches no node.
type alone struct {
	contents sync.Map
	command  atomic.Bool // a command is running
}

var errNoNode = errors.New("no node responds")

type file struct{ *bytes.Reader }

func (file) Close() error { return nil }

func (*alone) Afford(context.Context, meter.Purpose, []fetch.Needed) error { return nil }

func (*alone) Relay(ctx context.Context, _ api.Content, _ int64, open func(context.Context) io.ReadCloser) io.ReadCloser {
	return open(ctx)
}

func (*alone) Quota() int64 { return 100_000 }

func (m *alone) WaitsForLink(meter.Purpose) bool { return m.command.Load() }

func (*alone) Image(context.Context, api.ImageObject, fetch.File) (api.ImageDescriptor, error) {
	return api.ImageDescriptor{}, errNoNode
}

func (m *alone) Has(c api.Content) bool {
	_, ok := m.contents.Load(c.SHA256)
	return ok
}

func (m *alone) Open(ctx context.Context, wanted fetch.File) (io.ReadSeekCloser, error) {
	c := wanted.Content
	if m.command.Load() && !m.Has(c) {
		resp, err := wanted.Origin.Open(ctx, 0)
		if err != nil {
			return nil, err
		}
		defer resp.Body.Close()
		if err := m.Add(ctx, c, resp.Body); err != nil {
			return nil, err
		}
	}
	if b, ok := m.contents.Load(c.SHA256); ok {
		return file{bytes.NewReader(b.([]byte))}, nil
	}
	return nil, errNoNode
}

func (m *alone) Add(_ context.Context, c api.Content, from io.Reader) error {
	b, err := io.ReadAll(from)
	m.contents.Store(c.SHA256, b)
	return err
}

// site is a registry, and an agent that serves its image app:1.
type site struct {
	*testing.T
	*Handler
	tag   api.ImageObject
	agent string
	// status returns the registry's status code for a request, or 0 for the normal response.
	status atomic.Pointer[func(*http.Request) int]
}

func newSite(t *testing.T) *site {
	t.Helper()
	s, next := &site{T: t}, server.New(server.Logger(log.New(io.Discard, "", 0)))
	s.answer(func(*http.Request) int { return 0 })
	origin := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if status := (*s.status.Load())(r); status != 0 {
			w.WriteHeader(status)
			return
		}
		next.ServeHTTP(w, r)
	}))
	t.Cleanup(origin.Close)
	s.Handler = New(Config{
		Mirror: &alone{}, Origins: &http.Transport{}, Logger: hclog.NewNullLogger(), Settings: func() api.Settings { return api.Settings{} },
		DataDir: t.TempDir(),
	})
	t.Cleanup(s.Close)
	agent := httptest.NewServer(s.Handler)
	t.Cleanup(agent.Close)
	s.tag = api.ImageObject{Registry: origin.Listener.Addr().String(), Repository: "app", Kind: api.ImageManifests, Reference: "1"}
	s.agent = agent.Listener.Addr().String() + "/" + strings.ReplaceAll(s.tag.Registry, ":", "_")
	return s
}

func (s *site) prefetch() error {
	command := &s.cfg.Mirror.(*alone).command
	command.Store(true)
	defer command.Store(false)
	return s.Prefetch(s.Context(), s.tag, func(api.Transfer) {})
}

func (s *site) answer(status func(*http.Request) int) { s.status.Store(&status) }

func (s *site) at(host string) name.Reference {
	ref, err := name.ParseReference(host + "/app:1")
	require.NoError(s, err)
	return ref
}

// push moves the tag to a new image with three layers, and returns its SHA-256.
func (s *site) push(layerSize int64) string {
	img, err := random.Image(layerSize, 3)
	require.NoError(s, err)
	require.NoError(s, remote.Write(s.at(s.tag.Registry), img))
	digest, err := img.Digest()
	require.NoError(s, err)
	return digest.Hex
}

// pull reads the whole image from the agent alone, and returns its SHA-256, or "" without a manifest.
func (s *site) pull() string {
	img, err := remote.Image(s.at(s.agent))
	if err != nil {
		return ""
	}
	require.NoError(s, validate.Image(img))
	digest, err := img.Digest()
	require.NoError(s, err)
	return digest.Hex
}

func TestEachPartFollowsItsManifest(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	want := s.push(1000)
	var limited atomic.Bool
	s.answer(func(r *http.Request) int {
		switch {
		case r.Method == http.MethodHead:
			return http.StatusForbidden
		case strings.Contains(r.URL.Path, "/blobs/") && !limited.Swap(true):
			return http.StatusTooManyRequests
		}
		return 0
	})
	require.Equal(t, want, s.pull())
}

func TestPullSurvivesAnOutage(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	want := s.push(1000)
	require.NoError(t, s.prefetch())
	down := func(*http.Request) int { return http.StatusBadGateway }
	s.answer(down)
	require.Equal(t, want, s.pull())
	s.answer(func(*http.Request) int { return http.StatusNotFound })
	require.Empty(t, s.pull())
	s.answer(down)
	require.Empty(t, s.pull(), "a deleted tag does not come back")
}

func TestImageIsRememberedAfterARestart(t *testing.T) {
	for name, get := range map[string]func(*site){
		"a pull, then a stop": func(s *site) {
			require.NotEmpty(s, s.pull())
			s.Close()
		},
		"a prefetch while the disk fails, then a stop": func(s *site) {
			require.NoError(s, os.MkdirAll(s.memory.path+"/in the way", 0o700))
			require.NoError(s, s.prefetch())
			require.NoError(s, os.RemoveAll(s.memory.path))
			s.Close()
		},
		"a prefetch, then a power cut": func(s *site) {
			require.NoError(s, s.prefetch())
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			s.push(1000)
			get(s)
			images, _ := s.memory.images(s.tag)
			require.Len(t, images, 1)

			restarted := New(s.cfg)
			defer restarted.Close()
			for _, layer := range images[0] {
				require.True(t, restarted.IsBase(layer.SHA256))
			}
			s.answer(func(*http.Request) int { return http.StatusServiceUnavailable })
			_, _, err := access{Handler: restarted}.blobs(t.Context(), s.tag)
			require.NoError(t, err, "the tag is known without the registry")
		})
	}
}

func TestTagMovesBehindASlowLink(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	old := s.push(1000)
	require.Equal(t, old, s.pull())
	moved, arrives := s.push(1000), make(chan struct{})
	s.answer(func(*http.Request) int { <-arrives; return 0 })
	d, err := s.resolve(t.Context(), s.tag)
	close(arrives)
	require.NoError(t, err)
	require.Equal(t, old, d.SHA256)
	require.Eventually(t, func() bool {
		seen, _ := s.memory.tag(s.tag.URL())
		return seen.SHA256 == moved && seen.Took > registryWait/2
	}, testwait.Patience, 10*time.Millisecond, "the late answer counts, and the next pull waits longer")
}

func TestImageBeyondTheQuotaFailsBeforeItsFirstByte(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.push(40_000)
	s.answer(func(r *http.Request) int {
		if strings.Contains(r.URL.Path, "/blobs/") {
			t.Errorf("%s is requested", r.URL)
		}
		return 0
	})
	require.ErrorContains(t, s.prefetch(), string(api.SettingAgentMirror))
}

func TestPrefetchTakesTheAttestationOfItsImage(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	index, parts := v1.ImageIndex(empty.Index), map[string]api.Content{}
	for _, arch := range []string{runtime.GOARCH, "other"} {
		image, err := random.Image(1000, 1)
		require.NoError(t, err)
		layer := static.NewLayer([]byte(`{"built": "`+arch+`"}`), "application/vnd.in-toto+json")
		proof, err := mutate.AppendLayers(empty.Image, layer)
		require.NoError(t, err)
		digest, _ := image.Digest()
		sum, _ := layer.Digest()
		parts[arch] = api.Content{SHA256: sum.Hex}
		index = mutate.AppendManifests(index,
			mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: arch}}},
			mutate.IndexAddendum{Add: proof, Descriptor: v1.Descriptor{
				Platform: &v1.Platform{OS: "unknown", Architecture: "unknown"}, Annotations: map[string]string{"vnd.docker.reference.digest": digest.String()},
			}})
	}
	require.NoError(t, remote.WriteIndex(s.at(s.tag.Registry), index))
	require.NoError(t, s.prefetch())
	require.True(t, s.cfg.Mirror.Has(parts[runtime.GOARCH]))
	require.False(t, s.cfg.Mirror.Has(parts["other"]))
}
