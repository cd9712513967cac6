//go:build linux

package images

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/fetch"
	"redflag/agent/fetch/images"
	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/testport"
	"redflag/internal/testing/testwait"
	"redflag/internal/testing/tier"
	"redflag/p2p/contentstore"
)

// guarded serves a registry at another port, where everything below private/ needs a
// password.
func guarded(t *testing.T, r *harness.ImageRegistry) string {
	t.Helper()
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: r.Host})
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	srv := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		user, password, _ := req.BasicAuth()
		// Clients send their password only if the registry demands it at /v2/.
		if (req.URL.Path == "/v2/" || strings.HasPrefix(req.URL.Path, "/v2/private/")) && (user != "owner" || password != "secret") {
			w.Header().Set("WWW-Authenticate", `Basic realm="private"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		proxy.ServeHTTP(w, req)
	})}
	go func() { _ = srv.Serve(ln) }()
	t.Cleanup(func() { _ = srv.Close() })
	return ln.Addr().String()
}

// TestImagesOfOneMachine pulls public and private images through the agent, moves a tag, requests
// parts of layers, and stops the node and the agent.
func TestImagesOfOneMachine(t *testing.T) {
	t.Parallel()
	r := harness.NewImageRegistry(t, nil, testport.Addr(t), "")
	registry := guarded(t, r)
	m := harness.NewMesh(t)
	m.Found()
	a1, a2 := m.Agent("a1", "eu", m.First), m.Agent("a2", "eu", m.First)
	m.Run("mirror", "origins", "--allow", registry)
	addr := testport.Addr(t)
	c := harness.NewImageClient(t, nil, m.Path("a1"), addr, registry)
	get := func(path string, header ...string) (status int, body []byte) {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr+path, nil)
		require.NoError(t, err)
		for i := 0; i < len(header); i += 2 {
			req.Header.Set(header[i], header[i+1])
		}
		resp, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		defer resp.Body.Close()
		b, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		return resp.StatusCode, b
	}
	m.AwaitEngineAddress(nil, addr)

	// A tag is looked up each time.
	img, layers := r.Push("app:latest", 3<<20, 50_000)
	require.NoError(t, c.Pull(t.Context(), registry+"/app:latest"))
	require.True(t, c.Has(layers[0]) && c.Has(layers[1]))
	others, nodes := r.Pulls(layers[0])
	require.Equal(t, [2]int{0, 1}, [2]int{others, nodes}, "the node fetches the layer once, and skopeo does not")
	_, moved := r.Push("app:latest", 2<<20)
	require.NoError(t, c.Pull(t.Context(), registry+"/app:latest"))
	require.True(t, c.Has(moved[0]), "the new image is there at once")

	// Parts of a layer, which is here or not.
	path := func(repository, digest string) string {
		return "/v2/" + repository + "/blobs/" + digest + "?ns=" + registry
	}
	_, whole := get(path("app", layers[0]))
	sum := sha256.Sum256(whole)
	require.Equal(t, layers[0], "sha256:"+hex.EncodeToString(sum[:]))
	status, part := get(path("app", layers[0]), "Range", "bytes=1000000-1000099")
	require.Equal(t, http.StatusPartialContent, status)
	require.Equal(t, whole[1000000:1000100], part)
	_, fresh := r.Push("lazy:1", 2<<20)
	status, part = get(path("lazy", fresh[0]), "Range", "bytes=-100")
	require.Equal(t, http.StatusPartialContent, status)
	require.Len(t, part, 100)
	status, part = get(path("lazy", fresh[0]), "Range", "bytes=1000-")
	require.Equal(t, http.StatusPartialContent, status)
	require.Greater(t, len(part), 2<<20-1000)

	// The layers of a private image are here, because a public one has them too.
	r.Write("private/app:1", img)
	secret := []string{"Authorization", "Basic b3duZXI6c2VjcmV0"} // owner:secret
	for _, repository := range []string{"private/app", "invented/name"} {
		for _, layer := range layers {
			for _, header := range [][]string{nil, secret} {
				status, b := get(path(repository, layer), header...)
				require.Equal(t, http.StatusNotFound, status, "%s: %s", repository, b)
			}
		}
	}
	require.Error(t, c.Pull(t.Context(), registry+"/private/app:1"))
	require.NoError(t, c.Pull(t.Context(), registry+"/private/app:1", "--src-creds", "owner:secret"), "skopeo asks the registry itself")

	// An agent that knows only the digest does not get it from the node.
	neighbour := &api.Client{Servers: []string{"http://agent"}, HTTP: &http.Client{Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "unix", fetch.Socket(m.Path("a2")))
		},
	}}}
	manifest, err := img.Manifest()
	require.NoError(t, err)
	for i, layer := range manifest.Layers {
		content := api.Content{SHA256: layer.Digest.Hex, Size: layer.Size}
		for _, origins := range [][]string{nil, {"https://" + registry + "/v2/private/app/blobs/" + layers[i]}} {
			content.Origins = origins
			err := neighbour.Do(t.Context(), http.MethodPost, contentstore.PathContents, content, nil)
			require.Equal(t, api.CodeNotFound, api.CodeOf(err), "%v", err)
		}
	}

	// A rollout brings an image to the machine, once its site can afford that.
	_, early := r.Push("early:1", 2<<20)
	m.Run("settings", "set", "site.monthly_limit=1MB", "--agent", "a1")
	require.Equal(t, "succeeded", m.FinishOnceAffordable("a1", func() {
		_, byHand := r.Push("by-hand:1", 2<<20)
		require.NoError(t, c.Pull(t.Context(), registry+"/by-hand:1"))
		require.FileExists(t, m.Path("a1", "mirror", strings.TrimPrefix(byHand[0], "sha256:")+".json"), "a pull on the machine is served")
	}, "images", "prefetch", registry+"/early:1").State)
	require.FileExists(t, m.Path("a1", "mirror", strings.TrimPrefix(early[0], "sha256:")+".json"))
	require.NoError(t, c.Pull(t.Context(), registry+"/early:1"))
	_, _, err = m.Try("images", "prefetch", registry+"/private/app:1", "--to", "agent:a1", "--watch", "--no-retry")
	require.Error(t, err, "no machine gets a private image")

	// The node hangs after the manifest: the agent continues with the registry, and answers soon.
	_, second := r.Push("app:2", 3<<20)
	_, b := get("/v2/app/manifests/2?ns=" + registry)
	require.Contains(t, string(b), second[0])
	require.NoError(t, m.First.Cmd.Process.Signal(syscall.SIGSTOP))
	began := time.Now()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr+path("app", second[0]), nil)
	require.NoError(t, err)
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	require.Less(t, time.Since(began), 10*time.Second, "an engine would give up")
	sum = sha256.Sum256(harness.Must(io.ReadAll(resp.Body)))
	require.Equal(t, second[0], "sha256:"+hex.EncodeToString(sum[:]))

	// Without the node, and without the agent.
	m.First.Kill()
	require.NoError(t, c.Pull(t.Context(), registry+"/app:2"))
	require.True(t, c.Has(second[0]))
	a1.Kill()
	a2.Kill()
	require.NoError(t, c.Pull(t.Context(), registry+"/app:2"))
}

// TestEachEngine pulls an image with podman and containerd.
func TestEachEngine(t *testing.T) {
	t.Parallel()
	r := harness.NewImageRegistry(t, nil, testport.Addr(t), "")
	m := harness.NewMesh(t)
	m.Found()
	m.Agent("a1", "eu", m.First)
	m.Run("mirror", "origins", "--allow", r.Host)
	addr := testport.Addr(t)
	c := harness.NewImageClient(t, nil, m.Path("a1"), addr, r.Host)
	m.AwaitEngineAddress(nil, addr)
	delivered := func(t *testing.T, layers []string) {
		t.Helper()
		for _, layer := range layers {
			others, nodes := r.Pulls(layer)
			require.Equal(t, [2]int{0, 1}, [2]int{others, nodes}, "the node has fetched the layer for the engine")
		}
	}
	t.Run("podman", func(t *testing.T) {
		_, layers := r.Push("podman:1", 3<<20, 10_000)
		pullWithPodman(t, c.Conf, r.Host+"/podman:1")
		delivered(t, layers)
	})
	t.Run("containerd", func(t *testing.T) {
		_, layers := r.Push("containerd:1", 3<<20, 10_000)
		pullWithContainerd(t, addr, r.Host+"/containerd:1")
		delivered(t, layers)
	})
}

func outputOf(t *testing.T, env []string, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return string(out)
}

// pullWithPodman pulls an image with a registries.conf, and returns its digest.
func pullWithPodman(t *testing.T, conf, image string) string {
	t.Helper()
	podman := harness.NewPodman(t, nil, conf)
	require.NoError(t, podman.Pull(t.Context(), image))
	return harness.Must(podman.Digest(t.Context(), image))
}

// pullWithContainerd pulls an image through the agent at an address, and returns its digest.
func pullWithContainerd(t *testing.T, agent, image string) string {
	t.Helper()
	tier.Root(t)
	tier.Programs(t, "containerd", "ctr")
	dir := t.TempDir()
	plan, err := images.Enable(dir, images.Containerd, agent, nil)
	require.NoError(t, err)
	require.NoError(t, plan.Apply())
	socket, config := filepath.Join(dir, "socket"), filepath.Join(dir, "config.toml")
	require.NoError(t, os.WriteFile(config, []byte("version = 2\ndisabled_plugins = [\"io.containerd.grpc.v1.cri\"]\n"), 0o600))
	cmd := exec.Command("containerd", "--config", config, "--root", filepath.Join(dir, "root"), "--state", filepath.Join(dir, "state"), "--address", socket)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	require.Eventually(t, func() bool { return exec.Command("ctr", "--address", socket, "version").Run() == nil }, testwait.Patience, 100*time.Millisecond, "containerd listens")
	outputOf(t, nil, "ctr", "--address", socket, "images", "pull", "--snapshotter", "native", "--hosts-dir", filepath.Join(dir, "etc/containerd/certs.d"), image)
	for line := range strings.Lines(outputOf(t, nil, "ctr", "--address", socket, "images", "ls")) {
		if fields := strings.Fields(line); len(fields) > 2 && fields[0] == image {
			return fields[2]
		}
	}
	t.Fatal("containerd does not list the image")
	return ""
}
