//go:build linux

package images

import (
	"net/http"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/stretchr/testify/require"

	"redflag/agent/fetch/images"
	"redflag/e2e/harness"
	"redflag/internal/base/telemetry"
	"redflag/internal/testing/testport"
)

// deleteFrom removes manifests or blobs from a repository.
func deleteFrom(r *harness.ImageRegistry, repository, kind string, digests ...string) {
	r.T.Helper()
	for _, digest := range digests {
		resp, err := http.DefaultClient.Do(harness.Must(http.NewRequest(http.MethodDelete, "http://"+r.Host+"/v2/"+repository+"/"+kind+"/"+digest, nil)))
		require.NoError(r.T, err)
		require.NoError(r.T, resp.Body.Close())
		require.Equal(r.T, http.StatusAccepted, resp.StatusCode)
	}
}

// TestPublishedImagesOutliveTheirRegistry publishes a project with a public and a private image.
// Then other images fill the node's mirror, the registry deletes both, and the node restarts.
func TestPublishedImagesOutliveTheirRegistry(t *testing.T) {
	t.Parallel()
	r := harness.NewImageRegistry(t, nil, testport.Addr(t), "")
	guard := tokenGuarded(t, r)
	web, webLayers := r.Push("web:here", 1200_000)
	foreign, foreignLayers := r.Push("web:elsewhere", 1000)
	on := func(img v1.Image, arch string) mutate.IndexAddendum {
		return mutate.IndexAddendum{Add: img, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: arch}}}
	}
	index := mutate.AppendManifests(empty.Index, on(web, runtime.GOARCH), on(foreign, "mips"))
	require.NoError(t, remote.WriteIndex(harness.Must(name.ParseReference(r.Host+"/web:1")), index))
	app, appLayers := r.Push("app:1", 1000)
	public, private := r.Host+"/web@"+harness.Must(index.Digest()).String(), guard+"/app@"+harness.Must(app.Digest()).String()

	m := harness.NewMesh(t)
	m.Found()
	m.Run("settings", "set", "mirror.origins="+r.Host+","+guard, "node.mirror_quota=4MiB")
	addrs := map[string]string{"a1": testport.Addr(t), "a2": testport.Addr(t)}
	pull := func(agent, image string) error {
		host, _, _ := strings.Cut(image, "/")
		c := harness.NewImageClient(t, nil, m.Path(agent), addrs[agent], host)
		m.AwaitEngineAddress(nil, addrs[agent])
		return c.Pull(t.Context(), image)
	}
	logIn := func(agent string) {
		require.NoError(t, os.WriteFile(m.Path("auth.json"), []byte(`{"auths":{"`+guard+`":{"username":"owner","password":"secret"}}}`), 0o600))
		harness.Must(images.NameCredentials(m.Path(agent), m.Path("auth.json"), false))
	}
	m.Agent("a1", "eu", m.First)
	logIn("a1")
	require.NoError(t, pull("a1", private))
	require.NoError(t, os.WriteFile(m.Path("compose.yaml"), []byte("services: {web: {image: '"+r.Host+"/web:1'}, app: {image: '"+private+"'}}"), 0o600))
	m.Run("publish", m.Path("compose.yaml"), "--name", "shop", "--version", "1", "--type", "compose")
	m.Eventually("the node has fetched the public image", func() bool {
		log := m.Log("n1")
		return strings.Contains(log, strings.TrimPrefix(webLayers[0], "sha256:")) && strings.Contains(log, harness.Must(web.ConfigName()).Hex)
	})
	_, others := r.Push("other:1", 1500_000, 1500_000)
	for _, layer := range others {
		m.Run("mirror", "fetch", "http://"+r.Host+"/v2/other/blobs/"+layer)
	}
	m.AwaitLog("n1", telemetry.MessageContentEvicted)
	_, fetched := r.Pulls(foreignLayers[0])
	require.Zero(t, fetched, "no machine of the region has that architecture")

	deleteFrom(r, "web", "manifests", harness.Must(index.Digest()).String(), harness.Must(web.Digest()).String())
	deleteFrom(r, "web", "blobs", webLayers...)
	deleteFrom(r, "app", "manifests", harness.Must(app.Digest()).String())
	deleteFrom(r, "app", "blobs", appLayers...)
	m.First.Kill() // the node forgets what the registry has granted
	m.First.Start()
	m.Retry("the node answers", "nodes")
	m.Agent("a2", "eu", m.First)
	m.Eventually("a new machine pulls the public image", func() bool { return pull("a2", public) == nil })
	require.Error(t, pull("a2", private), "it has no credentials")
	require.Error(t, pull("a2", strings.Replace(private, guard+"/app", r.Host+"/web", 1)), "the version does not have it under this name")
	logIn("a2")
	require.NoError(t, pull("a2", private))
}
