package ceremony_test

import (
	"bytes"
	"crypto/rand"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/node/nodetest"
	"redflag/publish"
	"redflag/trust"
	"redflag/trust/signing"
)

// death is the moment at which a node stops answering: at the first request that begins with request.
type death struct {
	name, request string
	handled       bool // the node has handled that request
	answered      bool // and has answered it
}

// dying returns an address at which a node answers until its death, and whether that has come.
func dying(t *testing.T, n *nodetest.Node, d death) (string, *atomic.Bool) {
	t.Helper()
	target, err := url.Parse(n.API)
	require.NoError(t, err)
	node := httputil.NewSingleHostReverseProxy(target)
	dead := new(atomic.Bool)
	front := httptest.NewUnstartedServer(nil)
	front.Config.SetKeepAlivesEnabled(false)
	front.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.Method+" "+r.URL.Path, d.request) {
			node.ServeHTTP(w, r)
			return
		}
		dead.Store(true)
		_ = front.Listener.Close()
		switch {
		case d.answered:
			node.ServeHTTP(w, r)
			return
		case d.handled:
			node.ServeHTTP(httptest.NewRecorder(), r)
		default:
			_, _ = io.CopyN(io.Discard, r.Body, 100)
		}
		panic(http.ErrAbortHandler)
	})
	front.Start()
	t.Cleanup(front.Close)
	return front.URL, dead
}

func TestPublishingGoesOnAtAnotherNode(t *testing.T) {
	t.Parallel()
	n1 := nodetest.Start(t)
	settings := api.SettingsChange{Values: map[api.SettingKey]string{api.SettingPromoteAfter: "0s"}}
	require.NoError(t, n1.Operator.Do(t.Context(), http.MethodPatch, "/v1/settings", settings, nil))
	n2 := n1.Join("n2", "us")
	keys := trusted(t, n1, signing.Plan{})
	source := nodetest.Start(t)
	sourceKeys := trusted(t, source, signing.Plan{})

	file := filepath.Join(t.TempDir(), "app.bin")
	content := make([]byte, 256<<10)
	_, _ = rand.Read(content)
	publishFile := func(p *publish.Publisher, name, version string) api.Artifact {
		_, _ = rand.Read(content[:100])
		require.NoError(t, os.WriteFile(file, content, 0o600))
		a, err := p.File(t.Context(), file, name, version, nil)
		require.NoError(t, err)
		return a
	}
	publishFile(&publish.Publisher{Client: n1.Operator, Keys: keys.Repo}, "app", "0")

	ways := map[string]func(p *publish.Publisher, version string) api.Artifact{
		"a file with a delta": func(p *publish.Publisher, version string) api.Artifact {
			p.Level = 1
			p.DeltaFrom = []string{"0"}
			a := publishFile(p, "app", version)
			require.Len(t, a.Deltas, 1)
			return a
		},
		"a bundle": func(p *publish.Publisher, version string) api.Artifact {
			publishFile(&publish.Publisher{Client: source.Operator, Keys: sourceKeys.Repo}, "tool", version)
			var bundle bytes.Buffer
			_, err := publish.Export(t.Context(), source.Operator, &bundle, sourceKeys.Repo.Root(), []string{api.TargetPath("tool", version)}, func(string, int64, int64) {})
			require.NoError(t, err)
			imported, err := p.Import(t.Context(), bytes.NewReader(bundle.Bytes()), trust.RootHash(sourceKeys.Repo.Root()))
			require.NoError(t, err)
			require.Len(t, imported, 1)
			return imported[0]
		},
	}
	for i, d := range []death{
		{name: "during the upload", request: "PUT " + api.PathUploads},
		{name: "after the upload", request: "PUT " + api.PathUploads, answered: true},
		{name: "during the publication", request: "POST /v1/artifacts"},
		{name: "before it confirms the publication", request: "POST /v1/artifacts", handled: true},
	} {
		for way, publishWith := range ways {
			t.Log(way, "at a node that dies", d.name)
			first, dead := dying(t, n1, d)
			client := &api.Client{Servers: []string{first, n2.API}, Key: n1.Operator.Key}
			a := publishWith(&publish.Publisher{Client: client, Keys: keys.Repo}, strconv.Itoa(i+1))
			require.True(t, dead.Load())
			var all []api.Health
			require.NoError(t, n2.Operator.Do(t.Context(), http.MethodGet, "/v1/cluster/health", nil, &all))
			require.True(t, slices.ContainsFunc(all, func(h api.Health) bool { return h.Node == "n2" && slices.Contains(h.Seeding, a.InfoHash) }))
		}
	}
}
