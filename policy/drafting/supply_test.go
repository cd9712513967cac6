package drafting

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestPrivateFilesFollowToAnotherNode(t *testing.T) {
	t.Parallel()
	uploads := make(chan string, 1)
	drafts := make(chan api.PatchDraftRequest, 1)
	node := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.Method {
		case http.MethodPut:
			uploads <- path.Base(r.URL.Path)
		case http.MethodPost:
			var req api.PatchDraftRequest
			_ = json.NewDecoder(r.Body).Decode(&req)
			drafts <- req
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"ready": true}`)
	})
	first := httptest.NewServer(node)
	defer first.Close()
	second := httptest.NewServer(node)
	defer second.Close()
	a := &Approval{
		Client: &api.Client{HTTP: first.Client(), Servers: []string{first.URL, second.URL}},
		Cache:  t.TempDir(), Progress: func(string, int64, int64) {}, supplier: first.URL,
	}
	index, err := a.save(strings.NewReader("<repomd/>"))
	require.NoError(t, err)
	index.Origins = []string{"https://rpm.example.org/repodata/repomd.xml"}
	a.supplied = []api.Content{index}

	require.NoError(t, a.Resupply(t.Context()))
	require.Empty(t, uploads, "the first node has the file")
	first.Close()
	require.NoError(t, a.Resupply(t.Context()))
	require.Len(t, drafts, 1)
	require.Equal(t, a.supplied, (<-drafts).Supplied)
	require.Len(t, uploads, 1)
	require.Equal(t, index.SHA256, <-uploads)
}
