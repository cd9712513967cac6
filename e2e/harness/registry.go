//go:build linux

package harness

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/stretchr/testify/require"

	"redflag/agent/fetch/images"
	"redflag/agent/fetch/loopback"
	"redflag/internal/testing/netlab"
	"redflag/internal/testing/testwait"
	"redflag/internal/testing/tier"
)

// ImageRegistry is a running docker-registry.
type ImageRegistry struct {
	T    *testing.T
	Host string // with the port
	on   *netlab.Host
	log  string
	// Stop ends the registry.
	Stop func()
}

// NewImageRegistry starts a registry on a machine of a test network; nil for this machine. If
// upstream is not empty, it is a cache for that registry.
func NewImageRegistry(t *testing.T, on *netlab.Host, addr, upstream string) *ImageRegistry {
	t.Helper()
	tier.Programs(t, "docker-registry", "skopeo")
	dir := t.TempDir()
	config := fmt.Sprintf("version: 0.1\nlog: {level: info}\nstorage:\n  delete: {enabled: true}\n  filesystem: {rootdirectory: %s}\nhttp: {addr: %q}\n", filepath.Join(dir, "data"), addr)
	if upstream != "" {
		config += fmt.Sprintf("proxy: {remoteurl: %q}\n", upstream)
	}
	require.NoError(t, os.WriteFile(filepath.Join(dir, "config.yml"), []byte(config), 0o600))
	r := &ImageRegistry{T: t, Host: addr, on: on, log: filepath.Join(dir, "log")}
	log, err := os.Create(r.log)
	require.NoError(t, err)
	defer log.Close()
	var host Runner
	if on != nil {
		host = on
	}
	cmd := CommandOn(context.Background(), host, "docker-registry", "serve", filepath.Join(dir, "config.yml"))
	cmd.Stdout, cmd.Stderr = log, log
	require.NoError(t, cmd.Start())
	r.Stop = func() { _ = cmd.Process.Kill(); _ = cmd.Wait() }
	t.Cleanup(r.Stop)
	require.Eventually(t, func() bool {
		c, err := r.Dial(t.Context(), "tcp", addr)
		if err == nil {
			_ = c.Close()
		}
		return err == nil
	}, testwait.Patience, 50*1e6, "the registry listens")
	return r
}

// Dial connects from the machine of the registry.
func (r *ImageRegistry) Dial(ctx context.Context, network, addr string) (conn net.Conn, err error) {
	if r.on == nil {
		return (&net.Dialer{}).DialContext(ctx, network, addr)
	}
	err = r.on.Do(func() error {
		conn, err = (&net.Dialer{}).DialContext(ctx, network, addr)
		return err
	})
	return conn, err
}

// Push uploads an image with layers that have one file of random bytes each, and returns the
// digests of the layers.
func (r *ImageRegistry) Push(ref string, sizes ...int) (img v1.Image, layers []string) {
	r.T.Helper()
	img, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{Architecture: runtime.GOARCH, OS: "linux", RootFS: v1.RootFS{Type: "layers"}})
	require.NoError(r.T, err)
	img = mutate.ConfigMediaType(mutate.MediaType(img, types.OCIManifestSchema1), types.OCIConfigJSON)
	for i, size := range sizes {
		content := make([]byte, size)
		_, _ = rand.Read(content)
		var file bytes.Buffer
		w := tar.NewWriter(&file)
		require.NoError(r.T, w.WriteHeader(&tar.Header{Name: fmt.Sprintf("file%d", i), Mode: 0o644, Size: int64(size)}))
		_, err := w.Write(content)
		require.NoError(r.T, err)
		require.NoError(r.T, w.Close())
		layer := static.NewLayer(file.Bytes(), types.OCIUncompressedLayer)
		digest, err := layer.Digest()
		require.NoError(r.T, err)
		layers = append(layers, digest.String())
		img, err = mutate.AppendLayers(img, layer)
		require.NoError(r.T, err)
	}
	r.Write(ref, img)
	return img, layers
}

// PushLayers uploads an image with layers that are compressed with gzip, and returns its digest.
func (r *ImageRegistry) PushLayers(ref string, layers ...[]byte) string {
	r.T.Helper()
	img, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{Architecture: runtime.GOARCH, OS: "linux", RootFS: v1.RootFS{Type: "layers"}})
	require.NoError(r.T, err)
	for _, b := range layers {
		layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(b)), nil })
		require.NoError(r.T, err)
		img, err = mutate.AppendLayers(img, layer)
		require.NoError(r.T, err)
	}
	r.Write(ref, img)
	return Must(img.Digest()).String()
}

// Write uploads an image.
func (r *ImageRegistry) Write(ref string, img v1.Image) {
	r.T.Helper()
	to, err := name.ParseReference(r.Host + "/" + ref)
	require.NoError(r.T, err)
	require.NoError(r.T, remote.Write(to, img, remote.WithTransport(&http.Transport{DialContext: r.Dial})))
}

// Pulls returns how many times a blob or manifest was sent to other programs, and how many times to RedFlag.
// The first 4 KiB, with which an agent keeps an engine waiting while the mesh is slow, do not count.
func (r *ImageRegistry) Pulls(digest string) (others, nodes int) {
	r.T.Helper()
	b, err := os.ReadFile(r.log)
	require.NoError(r.T, err)
	for line := range bytes.Lines(b) {
		if !bytes.Contains(line, []byte("GET")) || !bytes.Contains(line, []byte(digest)) || !bytes.Contains(line, []byte("response completed")) {
			continue
		}
		switch {
		case !bytes.Contains(line, []byte("go-containerregistry")):
			others++
		case !bytes.Contains(line, []byte("http.response.written=4096\n")):
			nodes++
		}
	}
	return others, nodes
}

// ImageClient is a machine whose skopeo pulls through its agent.
type ImageClient struct {
	on   Runner
	Conf string
	Dir  string
}

// NewImageClient turns on the registry of an agent, and configures skopeo as
// "redflag agent images enable" does.
func NewImageClient(t *testing.T, on Runner, agentDir, addr, registry string) ImageClient {
	t.Helper()
	require.NoError(t, loopback.Enable(images.AddressFile(agentDir), addr))
	root := t.TempDir()
	plan, err := images.Enable(root, images.Podman, addr, []string{registry})
	require.NoError(t, err)
	require.Len(t, plan.Changes, 1)
	// The owner of the machine allows HTTP for the test's registry.
	location := fmt.Sprintf("location = %q\n", registry)
	text := strings.Replace(string(plan.Changes[0].Text), location, location+"insecure = true\n", 1)
	c := ImageClient{on: on, Conf: filepath.Join(root, "registries.conf"), Dir: filepath.Join(root, "image")}
	require.NoError(t, os.WriteFile(c.Conf, []byte(text), 0o600))
	return c
}

// NewPlainImageClient returns a machine whose skopeo uses no agent.
func NewPlainImageClient(t *testing.T, on Runner, registry string) ImageClient {
	t.Helper()
	return ImageClient{on: on, Conf: PlainHTTP(t, registry), Dir: filepath.Join(t.TempDir(), "image")}
}

// PlainHTTP returns a configuration of skopeo that uses no agent.
func PlainHTTP(t *testing.T, registry string) string {
	t.Helper()
	conf := filepath.Join(t.TempDir(), "registries.conf")
	require.NoError(t, os.WriteFile(conf, fmt.Appendf(nil, "[[registry]]\nlocation = %q\ninsecure = true\n", registry), 0o600))
	return conf
}

// AwaitEngineAddress waits until an agent serves container engines.
func (m *Mesh) AwaitEngineAddress(on *netlab.Host, addr string) {
	m.T.Helper()
	m.Eventually("the agent serves images", func() bool {
		listens := func() error {
			conn, err := net.Dial("tcp", addr)
			if err == nil {
				_ = conn.Close()
			}
			return err
		}
		if on != nil {
			return on.Do(listens) == nil
		}
		return listens() == nil
	})
}

// Pull copies an image to a directory.
func (c ImageClient) Pull(ctx context.Context, ref string, args ...string) error {
	if err := os.RemoveAll(c.Dir); err != nil {
		return err
	}
	args = append([]string{"--insecure-policy", "--registries-conf", c.Conf, "copy", "--quiet"}, args...)
	out, err := CommandOn(ctx, c.on, "skopeo", append(args, "docker://"+ref, "dir:"+c.Dir)...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("skopeo: %w\n%s", err, out)
	}
	return nil
}

// Has reports whether the pulled image has a layer.
func (c ImageClient) Has(layer string) bool {
	_, err := os.Stat(filepath.Join(c.Dir, strings.TrimPrefix(layer, "sha256:")))
	return err == nil
}
