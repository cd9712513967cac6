package packages

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/packages/dnf"
	"redflag/api"
	"redflag/e2e/harness"
)

// TestOtherRegionsGiveFiles has machines of two regions fetch the same files: with the setting
// mirror.other_regions, the second region gets them from the first one's node.
func TestOtherRegionsGiveFiles(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	first := m.Found()
	m.Node("n2", "us", "--join", first.Runtime.Mesh, "--token", m.Run("token", "create", "--kind", "node"))
	m.Agent("a1", "eu", first)
	m.Agent("a2", "us", first)
	contents, served := map[string][]byte{}, atomic.Int64{}
	origin := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		served.Add(1)
		http.ServeContent(w, r, r.URL.Path, time.Time{}, bytes.NewReader(contents[r.URL.Path]))
	}))
	defer origin.Close()
	file := func(path string, size int) dnf.File {
		content := make([]byte, size)
		_, _ = rand.Read(content)
		sum := sha256.Sum256(content)
		contents[path] = content
		return dnf.File{Path: m.Path(path), Content: api.Content{
			SHA256: hex.EncodeToString(sum[:]), Size: int64(size), Origins: []string{origin.URL + path},
		}}
	}
	fetch := func(agent string, files ...dnf.File) (string, error) {
		input, err := json.Marshal(dnf.Request{Files: files})
		require.NoError(t, err)
		cmd := exec.CommandContext(t.Context(), m.Bin, "dnf-fetch", "--socket", m.Path(agent, "mirror", "socket"))
		cmd.Stdin = bytes.NewReader(input)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	small, large, more := file("/small", 20<<10), file("/large", 3<<20), file("/more", 3<<20)
	m.Run("mirror", "origins", "--allow", strings.TrimPrefix(origin.URL, "http://"))
	m.Run("settings", "set", "mirror.other_regions=true")
	for _, agent := range []string{"a1", "a2"} {
		m.Eventually(agent+" gets the files", func() bool {
			_, err := fetch(agent, small, large)
			return err == nil
		})
	}
	require.EqualValues(t, 2, served.Load(), "the origin serves each file once")
	var nodes []api.MirrorNode
	m.RunJSON(&nodes, "mirror")
	require.Len(t, nodes, 2)
	require.Equal(t, "us", nodes[1].Region)
	require.Zero(t, nodes[1].FromOrigins)
	require.Greater(t, nodes[1].FromRegions, int64(3<<20))

	// One agent cannot fill a node's quota.
	m.Run("settings", "set", "node.mirror_quota=8MiB")
	out, _ := fetch("a1", more)
	require.Contains(t, out, "share")
	require.EqualValues(t, 2, served.Load())
}
