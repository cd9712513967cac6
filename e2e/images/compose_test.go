//go:build linux

package images

import (
	"archive/tar"
	"bytes"
	"io"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/containers/compose/composetest"
	"redflag/internal/testing/testport"
	"redflag/internal/testing/tier"
)

// pushServer uploads an image whose container serves a text at an address, or ends at once if
// the text is empty.
func pushServer(r *harness.ImageRegistry, ref, busybox, addr, text string) {
	r.T.Helper()
	program, err := os.ReadFile(busybox)
	require.NoError(r.T, err)
	var files bytes.Buffer
	w := tar.NewWriter(&files)
	for name, content := range map[string][]byte{"busybox": program, "index.html": []byte(text)} {
		require.NoError(r.T, w.WriteHeader(&tar.Header{Name: name, Mode: 0o755, Size: int64(len(content))}))
		_, err := w.Write(content)
		require.NoError(r.T, err)
	}
	require.NoError(r.T, w.Close())
	command := []string{"/busybox", "httpd", "-f", "-p", addr, "-h", "/"}
	if text == "" {
		command = []string{"/busybox", "false"}
	}
	img, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		Architecture: runtime.GOARCH, OS: "linux", RootFS: v1.RootFS{Type: "layers"}, Config: v1.Config{Entrypoint: command},
	})
	require.NoError(r.T, err)
	img = mutate.ConfigMediaType(mutate.MediaType(img, types.OCIManifestSchema1), types.OCIConfigJSON)
	img, err = mutate.AppendLayers(img, static.NewLayer(files.Bytes(), types.OCIUncompressedLayer))
	require.NoError(r.T, err)
	r.Write(ref, img)
}

// served returns the text of the server at an address, or why there is none.
func served(addr string) string {
	resp, err := http.Get("http://" + addr)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	return string(harness.Must(io.ReadAll(resp.Body)))
}

// TestComposeReturnsToThePreviousImages rolls out a Compose file, and then one whose service does
// not become healthy. Both name the same tag.
func TestComposeReturnsToThePreviousImages(t *testing.T) {
	tier.Programs(t, "busybox")
	busybox := harness.Must(exec.LookPath("busybox"))
	r := harness.NewImageRegistry(t, nil, testport.Addr(t), "")
	m := harness.NewMesh(t)
	addr := testport.Addr(t)
	pushServer(r, "web:latest", busybox, addr, "one")
	composetest.Start(t, harness.PlainHTTP(t, r.Host)) // the agent's scripts use this engine's docker
	m.Found()
	m.Agent("a1", "eu", m.First)
	require.NoError(t, os.WriteFile(m.Path("compose.yaml"), []byte("services:\n  web:\n    image: "+r.Host+"/web\n    network_mode: host\n"), 0o600))
	publish := func(version string) {
		t.Helper()
		m.Run("publish", m.Path("compose.yaml"), "--name", "shop", "--version", version, "--type", "compose", "--check", "http:http://"+addr, "--check-within", "10s", "--param", "wait=10")
	}
	rollOut := func(version string) string {
		t.Helper()
		publish(version)
		made := m.Finish("rollout", "create", "shop", "--version", version, "--to", "all", "--no-retry")
		c := m.CommandOf(made, "a1")
		t.Logf("%s: %+v", version, c)
		return c.State
	}
	m.Run("settings", "set", "site.monthly_limit=1MB", "mirror.origins="+r.Host)
	publish("1")
	require.Equal(t, "succeeded", m.FinishOnceAffordable("a1", func() { require.NotEqual(t, "one", served(addr)) }, "rollout", "create", "shop@1").State)
	require.Equal(t, "one", served(addr))
	pushServer(r, "web:latest", busybox, addr, "")
	require.Equal(t, "rolled_back", rollOut("2"))
	m.Eventually("the previous image runs", func() bool { return served(addr) == "one" })
	pushServer(r, "web:latest", busybox, addr, "three")
	require.Equal(t, "succeeded", rollOut("3"))
	require.Equal(t, "three", served(addr))
}

// TestComposeWithoutALink fetches ahead, and then installs and rolls back while the node is down and the registry has
// lost the images.
func TestComposeWithoutALink(t *testing.T) {
	tier.Release(t, "installs two projects, and restarts the node for each")
	tier.Programs(t, "busybox")
	r := harness.NewImageRegistry(t, nil, testport.Addr(t), "")
	m := harness.NewMesh(t)
	addr := testport.Addr(t)
	engine := composetest.Start(t, harness.PlainHTTP(t, r.Host))
	m.Agent("a1", "eu", m.Found())
	require.NoError(t, os.WriteFile(m.Path("compose.yaml"), []byte("services: {web: {image: "+r.Host+"/web, network_mode: host, stop_signal: SIGKILL}}"), 0o600))
	for _, step := range []struct{ version, text, logged, state string }{
		{"1", "one", "command succeeded", "succeeded"},
		{"2", "", "command failed", "rolled_back"},
	} {
		pushServer(r, "web:latest", harness.Must(exec.LookPath("busybox")), addr, step.text)
		digest := harness.Must(remote.Head(harness.Must(name.ParseReference(r.Host + "/web")))).Digest.String()
		m.Run("publish", m.Path("compose.yaml"), "--name", "shop", "--version", step.version, "--type", "compose", "--check", "http:http://"+addr, "--check-within", "10s", "--param", "wait=10")
		m.Run("agent", "hold", "--data-dir", m.Path("a1"), "--for", "1h")
		var made harness.Rollout
		m.RunJSON(&made, "rollout", "create", "shop@"+step.version, "--to", "all", "--fetch-ahead", "--no-retry")
		m.Eventually("the machine is ready", func() bool {
			return strings.Contains(engine.Podman("images", "--digests"), digest) && strings.Contains(m.Run("commands", made.ID+":a1"), "held by an administrator")
		})
		m.First.Kill()
		deleteFrom(r, "web", "manifests", digest)
		require.NotContains(t, m.Log("a1"), step.logged)
		m.Run("agent", "hold", "--data-dir", m.Path("a1"), "--release")
		m.AwaitLog("a1", step.logged)
		m.Eventually("the first version runs", func() bool { return served(addr) == "one" })

		m.First.Start()
		m.Retry("the node is back", "rollout", "show", made.ID)
		require.Equal(t, step.state, m.CommandOf(m.AwaitRollout(made.ID), "a1").State)
	}
}

// TestContainerThatKeepsCrashingFailsTheSoak installs a service that is well during its install, and then
// crashes every three seconds.
func TestContainerThatKeepsCrashingFailsTheSoak(t *testing.T) {
	tier.Programs(t, "busybox")
	r := harness.NewImageRegistry(t, nil, testport.Addr(t), "")
	m := harness.NewMesh(t)
	pushServer(r, "web:latest", harness.Must(exec.LookPath("busybox")), "", "")
	composetest.Start(t, harness.PlainHTTP(t, r.Host))
	m.Agent("a1", "eu", m.Found())
	require.NoError(t, os.Mkdir(m.Path("data"), 0o700))
	require.NoError(t, os.WriteFile(m.Path("compose.yaml"), []byte(`services:
  web:
    image: `+r.Host+`/web
    network_mode: none
    restart: always
    stop_signal: SIGKILL
    volumes: ["`+m.Path("data")+`:/data"]
    entrypoint: [/busybox, sh, -c, "until test -e /data/crash; do /busybox sleep 1; done; /busybox sleep 3; exit 1"]
`), 0o600))
	m.Run("publish", m.Path("compose.yaml"), "--name", "shop", "--version", "1", "--type", "compose")
	m.Run("rollout", "create", "shop@1", "--to", "all", "--soak", "1h", "--rollout-id", "r1")
	m.Eventually("the soak begins", func() bool { return strings.Contains(m.Run("rollout", "show", "r1"), "1 agent still soaking, 59m") })
	require.NoError(t, os.WriteFile(m.Path("data", "crash"), nil, 0o600))
	m.Eventually("the machine removes the project", func() bool { return strings.Contains(m.Run("rollout", "show", "r1"), "the machine has undone") })
	require.Regexp(t, `halted: .*\n  a1 failed its soak: container \S*web\S* has restarted \d times`, m.Run("rollout", "show", "r1"))
	require.NoFileExists(t, m.Path("a1", "artifacts", "shop", "current"))
}
