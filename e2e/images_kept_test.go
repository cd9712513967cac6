//go:build linux

package e2e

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

	"redflag/agent/images"
)

// delete removes manifests or blobs from a repository.
func (r *imageRegistry) delete(repository, kind string, digests ...string) {
	r.t.Helper()
	for _, digest := range digests {
		resp, err := http.DefaultClient.Do(must(http.NewRequest(http.MethodDelete, "http://"+r.host+"/v2/"+repository+"/"+kind+"/"+digest, nil)))
		require.NoError(r.t, err)
		require.NoError(r.t, resp.Body.Close())
		require.Equal(r.t, http.StatusAccepted, resp.StatusCode)
	}
}

// TestPublishedImagesOutliveTheirRegistry publishes a project with a public and a private image.
// Then other images fill the node's mirror, the registry deletes both, and the node restarts.
func TestPublishedImagesOutliveTheirRegistry(t *testing.T) {
	t.Parallel()
	r := newImageRegistry(t, nil, freeAddr(t), "")
	guard := tokenGuarded(t, r)
	web, webLayers := r.push("web:here", 1200_000)
	foreign, foreignLayers := r.push("web:elsewhere", 1000)
	on := func(img v1.Image, arch string) mutate.IndexAddendum {
		return mutate.IndexAddendum{Add: img, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: arch}}}
	}
	index := mutate.AppendManifests(empty.Index, on(web, runtime.GOARCH), on(foreign, "mips"))
	require.NoError(t, remote.WriteIndex(must(name.ParseReference(r.host+"/web:1")), index))
	app, appLayers := r.push("app:1", 1000)
	public, private := r.host+"/web@"+must(index.Digest()).String(), guard+"/app@"+must(app.Digest()).String()

	m := newMesh(t)
	m.found()
	m.run("settings", "set", "mirror.origins="+r.host+","+guard, "node.mirror_quota=4MiB")
	addrs := map[string]string{"a1": freeAddr(t), "a2": freeAddr(t)}
	pull := func(agent, image string) error {
		host, _, _ := strings.Cut(image, "/")
		c := newImageClient(t, nil, m.path(agent), addrs[agent], host)
		m.awaitEngineAddress(nil, addrs[agent])
		return c.pull(t.Context(), image)
	}
	logIn := func(agent string) {
		require.NoError(t, os.WriteFile(m.path("auth.json"), []byte(`{"auths":{"`+guard+`":{"username":"owner","password":"secret"}}}`), 0o600))
		must(images.NameCredentials(m.path(agent), m.path("auth.json"), false))
	}
	m.agent("a1", "eu", m.first)
	logIn("a1")
	require.NoError(t, pull("a1", private))
	require.NoError(t, os.WriteFile(m.path("compose.yaml"), []byte("services: {web: {image: '"+r.host+"/web:1'}, app: {image: '"+private+"'}}"), 0o600))
	m.run("publish", m.path("compose.yaml"), "--name", "shop", "--version", "1", "--type", "compose")
	m.eventually("the node has fetched the public image", func() bool {
		log := m.log("n1")
		return strings.Contains(log, strings.TrimPrefix(webLayers[0], "sha256:")) && strings.Contains(log, must(web.ConfigName()).Hex)
	})
	_, others := r.push("other:1", 1500_000, 1500_000)
	for _, layer := range others {
		m.run("mirror", "fetch", "http://"+r.host+"/v2/other/blobs/"+layer)
	}
	require.Contains(t, m.log("n1"), "content evicted")
	_, fetched := r.pulls(foreignLayers[0])
	require.Zero(t, fetched, "no machine of the region has that architecture")

	r.delete("web", "manifests", must(index.Digest()).String(), must(web.Digest()).String())
	r.delete("web", "blobs", webLayers...)
	r.delete("app", "manifests", must(app.Digest()).String())
	r.delete("app", "blobs", appLayers...)
	m.first.kill() // it forgets what the registry has granted
	m.first.listenAgain()
	m.first.start()
	m.eventually("the node answers", func() bool {
		_, _, err := m.try("nodes")
		return err == nil
	})
	m.agent("a2", "eu", m.first)
	m.eventually("a new machine pulls the public image", func() bool { return pull("a2", public) == nil })
	require.Error(t, pull("a2", private), "it has no credentials")
	require.Error(t, pull("a2", strings.Replace(private, guard+"/app", r.host+"/web", 1)), "the version does not have it under this name")
	logIn("a2")
	require.NoError(t, pull("a2", private))
}
