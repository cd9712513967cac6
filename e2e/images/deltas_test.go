//go:build linux

package images

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"

	"redflag/agent/fetch"
	"redflag/agent/fetch/images"
	"redflag/agent/fetch/local"
	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/base/telemetry"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/testing/testport"
	"redflag/internal/testing/tier"
	"redflag/trust/pki"
)

const rebuilt = "content rebuilt from a delta"

func layerOf(t *testing.T, version string) []byte {
	t.Helper()
	return harness.Gzip(t, harness.Tar(t, harness.Edition(t, version, 4<<20)))
}

func TestPodmanPullsARebuiltLayer(t *testing.T) {
	t.Parallel()
	r := harness.NewImageRegistry(t, nil, testport.Addr(t), "")
	m := harness.NewMesh(t)
	m.Found()
	m.Run("settings", "set", "agent.deltas=always", "mirror.origins="+r.Host)
	m.Agent("a1", "eu", m.First)
	addr := testport.Addr(t)
	c := harness.NewImageClient(t, nil, m.Path("a1"), addr, r.Host)
	m.AwaitEngineAddress(nil, addr)
	for _, version := range []string{"1", "2.0"} {
		digest := r.PushLayers("app:"+version, layerOf(t, version))
		require.Equal(t, digest, pullWithPodman(t, c.Conf, r.Host+"/app@"+digest))
	}
	require.Contains(t, m.Log("a1"), rebuilt)

	// The node makes the delta when the next version of a project is published. Then a prefetch says what it has saved.
	digest := r.PushLayers("app:3", layerOf(t, "3.0.0"))
	publish := func(version string) {
		require.NoError(t, os.WriteFile(m.Path("compose.yaml"), []byte("services: {app: {image: '"+r.Host+"/app:"+version+"'}}"), 0o600))
		m.Run("publish", m.Path("compose.yaml"), "--name", "shop", "--version", version, "--type", "compose")
	}
	publish("2.0")
	m.Agent("away", "eu", m.First).Kill()
	m.Run("rollout", "create", "shop", "--version", "2.0", "--to", "agent:away")
	publish("3")
	m.Eventually("the delta is made ahead", func() bool { return strings.Count(m.Log("n1"), `"delta made"`) == 2 })
	require.Regexp(t, `1 site: about 1\.\d+ MB`, m.Run("rollout", "create", "shop@3", "--to", "agent:away", "--dry-run"), "it has no layer")
	done := m.Finish("images", "prefetch", r.Host+"/app@"+digest, "--to", "agent:a1")
	require.Contains(t, m.Run("rollout", "show", done.ID), "deltas and compression saved 1.")
}

// One machine rebuilds a private layer. A neighbour gets it from there if it has credentials too.
func TestRebuiltLayersStayPrivate(t *testing.T) {
	t.Parallel()
	r := harness.NewImageRegistry(t, nil, testport.Addr(t), "")
	registry := tokenGuarded(t, r)
	m := harness.NewMesh(t)
	m.Found()
	m.Run("settings", "set", "agent.deltas=always", "mirror.origins="+registry)
	login := m.Path("auth.json")
	require.NoError(t, os.WriteFile(login, []byte(`{"auths":{"`+registry+`":{"auth":"b3duZXI6c2VjcmV0"}}}`), 0o600)) // owner:secret
	machine := func(id string) harness.ImageClient {
		m.Agent(id, "eu", m.First)
		m.Run("agents", "label", id, "site=shop")
		addr := testport.Addr(t)
		c := harness.NewImageClient(t, nil, m.Path(id), addr, registry)
		require.NoError(t, os.WriteFile(images.CredentialsFile(m.Path(id)), []byte(login), 0o600))
		m.AwaitEngineAddress(nil, addr)
		return c
	}
	a1, a2 := machine("a1"), machine("a2")
	r.Push("other:1", 1000)
	require.NoError(t, a2.Pull(t.Context(), registry+"/other:1"), "from now on it listens for neighbours")
	var layers []api.Content
	for _, version := range []string{"1", "2.0"} {
		layer := layerOf(t, version)
		r.PushLayers("app:"+version, layer)
		require.NoError(t, a1.Pull(t.Context(), registry+"/app:"+version))
		sum := fmt.Sprintf("%x", sha256.Sum256(layer))
		o := api.ImageObject{Registry: registry, Repository: "app", Kind: api.ImageBlobs, Reference: "sha256:" + sum}
		layers = append(layers, api.Content{SHA256: sum, Size: int64(len(layer)), Origins: []string{o.URL()}})
	}
	require.Contains(t, m.Log("a1"), rebuilt)

	// A machine that knows both digests, but has no credentials.
	m.Agent("a3", "eu", m.First)
	m.Run("agents", "label", "a3", "site=shop")
	stranger := local.New(fetch.Socket(m.Path("a3")))
	m.Eventually("the agent listens", func() bool { _, err := stranger.Limit(t.Context()); return err == nil })
	creds := harness.Must(pki.LoadCredentials(m.Path("a3", "identity")))
	node := api.MemberClient(&http.Client{Transport: &http.Transport{TLSClientConfig: creds.NodeClientTLS(pki.ALPNHTTP)}}, "https://"+m.First.Runtime.Mesh)
	for _, origins := range [][]string{layers[1].Origins, nil} {
		req := deltaproto.Request{Base: layers[0], Result: layers[1]}
		req.Result.Origins = origins
		require.Error(t, stranger.Get(t.Context(), req.Result, m.Path("stolen"), func(int64) {}))
		require.Equal(t, api.CodeNotFound, api.CodeOf(node.Do(t.Context(), http.MethodPost, deltaproto.Path, req, nil)))
	}

	require.NoError(t, a2.Pull(t.Context(), registry+"/app:2.0"))
	require.True(t, slices.ContainsFunc(strings.Split(m.Log("a2"), "\n"), func(line string) bool {
		return strings.Contains(line, layers[1].SHA256) && strings.Contains(line, `"from":"a1"`)
	}), m.Log("a2"))
}

func TestEachLayerIsPaidOnce(t *testing.T) {
	t.Parallel()
	tier.Programs(t, "zstd")
	r := harness.NewImageRegistry(t, nil, testport.Addr(t), "")
	m := harness.NewMesh(t)
	m.Found()
	m.Run("settings", "set", "agent.deltas=always", "mirror.origins="+r.Host)
	m.Agent("a1", "eu", m.First)
	m.AwaitLog("a1", "settings applied")
	prefetch := func(repository string, layer []byte) string {
		done := m.Finish("images", "prefetch", r.Host+"/"+repository+"@"+r.PushLayers(repository+":1", layer), "--to", "agent:a1")
		return m.Run("rollout", "show", done.ID)
	}
	files := func(version string) []byte { return harness.Tar(t, harness.Edition(t, version, 500_000)) }
	require.Contains(t, prefetch("app", harness.Gzip(t, files("1"))), "the earlier version is missing or changed (1)")
	prefetch("team/renamed", harness.Gzip(t, files("2.0")))
	require.Contains(t, m.Log("a1"), rebuilt)

	// The library of skopeo writes the header of zstd -19, and other bytes.
	w := harness.Must(zstd.NewWriter(nil, zstd.WithSingleSegment(false)))
	for _, version := range []string{"3", "4.0"} {
		var layer bytes.Buffer
		w.Reset(&layer)
		harness.Must(w.Write(files(version)))
		require.NoError(t, w.Close())
		require.Contains(t, prefetch("app", layer.Bytes()), "the compression cannot be reproduced (1)")
	}
}

// The layer of app is the oldest file of a full mirror. The mirror evicts an image of another repository that is not among its last two.
func TestFullMirrorKeepsTheLastImages(t *testing.T) {
	tier.Release(t, "fetches images until the mirror is full")
	t.Parallel()
	r := harness.NewImageRegistry(t, nil, testport.Addr(t), "")
	m := harness.NewMesh(t)
	m.Found()
	m.Run("settings", "set", "agent.deltas=always", "agent.mirror_quota=4MiB", "mirror.origins="+r.Host)
	agent := m.Agent("a1", "eu", m.First)
	m.AwaitLog("a1", "settings applied")
	prefetch := func(image string) {
		require.Equal(t, 1, m.Finish("images", "prefetch", r.Host+"/"+image, "--to", "agent:a1").Counts["succeeded"])
	}
	app := func(version string) {
		r.PushLayers("app:"+version, harness.Gzip(t, harness.Tar(t, harness.Edition(t, version, 500_000))))
		prefetch("app:" + version)
	}
	other := func(version string) string {
		_, layers := r.Push("other:"+version, 1100_000)
		prefetch("other:" + version)
		return strings.TrimPrefix(layers[0], "sha256:")
	}
	app("1")
	first, second := other("1"), other("2")
	other("3")
	require.NotContains(t, m.Log("a1"), telemetry.MessageContentEvicted)

	agent.Stop()
	for _, file := range harness.Must(filepath.Glob(m.Path("a1", "mirror", "*"))) {
		weekBefore := harness.Must(os.Stat(file)).ModTime().AddDate(0, 0, -7)
		require.NoError(t, os.Chtimes(file, weekBefore, weekBefore))
	}
	agent.Start()
	other("4")
	require.Regexp(t, telemetry.MessageContentEvicted+".*("+first+"|"+second+")", m.Log("a1"))
	before := len(m.Log("a1"))
	app("2.0")
	require.Contains(t, m.Log("a1")[before:], rebuilt)
}
