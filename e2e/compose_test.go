//go:build linux

package e2e

import (
	"archive/tar"
	"bytes"
	"io"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/stretchr/testify/require"

	"redflag/compose/composetest"
)

// pushServer uploads an image whose container serves a text at an address, or ends at once if
// the text is empty.
func (r *imageRegistry) pushServer(ref, busybox, addr, text string) {
	r.t.Helper()
	program, err := os.ReadFile(busybox)
	require.NoError(r.t, err)
	var files bytes.Buffer
	w := tar.NewWriter(&files)
	for name, content := range map[string][]byte{"busybox": program, "index.html": []byte(text)} {
		require.NoError(r.t, w.WriteHeader(&tar.Header{Name: name, Mode: 0o755, Size: int64(len(content))}))
		_, err := w.Write(content)
		require.NoError(r.t, err)
	}
	require.NoError(r.t, w.Close())
	command := []string{"/busybox", "httpd", "-f", "-p", addr, "-h", "/"}
	if text == "" {
		command = []string{"/busybox", "false"}
	}
	img, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		Architecture: runtime.GOARCH, OS: "linux", RootFS: v1.RootFS{Type: "layers"}, Config: v1.Config{Entrypoint: command},
	})
	require.NoError(r.t, err)
	img = mutate.ConfigMediaType(mutate.MediaType(img, types.OCIManifestSchema1), types.OCIConfigJSON)
	img, err = mutate.AppendLayers(img, static.NewLayer(files.Bytes(), types.OCIUncompressedLayer))
	require.NoError(r.t, err)
	r.write(ref, img)
}

// TestComposeReturnsToThePreviousImages rolls out a Compose file, and then one whose service does
// not become healthy. Both name the same tag.
func TestComposeReturnsToThePreviousImages(t *testing.T) {
	busybox, err := exec.LookPath("busybox")
	if err != nil {
		t.Skip(err)
	}
	r := newImageRegistry(t, nil, freeAddr(t), "")
	m := newMesh(t)
	addr := freeAddr(t)
	r.pushServer("web:latest", busybox, addr, "one")
	composetest.Start(t, plainHTTP(t, r.host)) // the agent's scripts find its docker
	m.found()
	m.agent("a1", "eu", m.first)
	require.NoError(t, os.WriteFile(m.path("compose.yaml"), []byte("services:\n  web:\n    image: "+r.host+"/web\n    network_mode: host\n"), 0o600))
	rollOut := func(version string) string {
		t.Helper()
		m.run("publish", m.path("compose.yaml"), "--name", "shop", "--version", version, "--type", "compose", "--check", "http:http://"+addr, "--check-within", "10s", "--param", "wait=10")
		var made rollout
		m.runJSON(&made, "rollout", "create", "shop", "--version", version, "--to", "all", "--no-retry")
		m.eventually("rollout "+version+" ends", func() bool {
			m.runJSON(&made, "rollout", "show", made.ID)
			return made.State == "done"
		})
		c := m.command(made, "a1")
		t.Logf("%s: %+v", version, c)
		return c.State
	}
	served := func() string {
		resp, err := http.Get("http://" + addr)
		if err != nil {
			return err.Error()
		}
		defer resp.Body.Close()
		return string(must(io.ReadAll(resp.Body)))
	}
	require.Equal(t, "succeeded", rollOut("1"))
	require.Equal(t, "one", served())
	r.pushServer("web:latest", busybox, addr, "")
	require.Equal(t, "rolled_back", rollOut("2"))
	m.eventually("the previous image runs", func() bool { return served() == "one" })
	r.pushServer("web:latest", busybox, addr, "three")
	require.Equal(t, "succeeded", rollOut("3"))
	require.Equal(t, "three", served())
}
