//go:build unix

package apt

import (
	"bytes"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ProtonMail/go-crypto/openpgp"
	"github.com/ProtonMail/go-crypto/openpgp/clearsign"
	"github.com/ProtonMail/go-crypto/openpgp/packet"
	"github.com/stretchr/testify/require"

	"redflag/agent/fetch/local"
	"redflag/internal/deltas/deltaproto"
	"redflag/payload/delta"
)

// The origin has signed a new index. Whatever a node makes of the old one, apt gets the origin's.
func TestNodeCannotChooseTheIndex(t *testing.T) {
	key, err := openpgp.NewEntity("archive", "", "", &packet.Config{Algorithm: packet.PubKeyAlgoEdDSA})
	require.NoError(t, err)
	sign := func(list string, files int) []byte {
		var signed bytes.Buffer
		w, err := clearsign.Encode(&signed, key.PrivateKey, nil)
		require.NoError(t, err)
		_, _ = w.Write([]byte("SHA256:\n " + list + " 1 Packages\n" + strings.Repeat(" 0 0 Contents\n", files)))
		require.NoError(t, w.Close())
		return signed.Bytes()
	}
	old, current := sign("without-the-fix", 100), sign("has-the-new-fix", 100)
	require.Contains(t, string(current), "Hash: SHA256\n\n")
	signedShort := sign("without-the-fix", 0)
	dir := t.TempDir()
	var public bytes.Buffer
	require.NoError(t, key.Serialize(&public))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "key"), public.Bytes(), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "InRelease"), old, 0o600))

	for name, tc := range map[string]struct {
		offered []byte // by the node
		keyring string
		wholes  int
	}{
		"an honest node":                     {current, "key", 0},
		"the earlier text":                   {old, "key", 1},
		"the earlier text and its signature": {append(signedShort, current...), "key", 1},
		"a header that apt refuses":          {bytes.Replace(current, []byte("Hash: SHA256\n\n"), []byte(strings.Repeat("\f", 13)+"\n"), 1), "key", 1},
		"a key that the machine lacks":       {old, "InRelease", 1},
	} {
		t.Run(name, func(t *testing.T) {
			wholes, mux := 0, http.NewServeMux()
			mux.HandleFunc(local.PathOrigin, func(w http.ResponseWriter, r *http.Request) {
				var req local.OriginRequest
				_ = json.NewDecoder(r.Body).Decode(&req)
				if req.Tail == 0 {
					req.Tail, wholes = int64(len(current)), wholes+1
				}
				_ = json.NewEncoder(w).Encode(local.OriginAnswer{Size: int64(len(current)), Bytes: current[len(current)-int(req.Tail):]})
			})
			mux.HandleFunc(deltaproto.PathIndex, func(w http.ResponseWriter, r *http.Request) {
				var req deltaproto.IndexRequest
				var patch bytes.Buffer
				_ = json.NewDecoder(r.Body).Decode(&req)
				_ = delta.Make(&patch, old, tc.offered[:req.Size-req.TailSize], 3)
				_ = json.NewEncoder(w).Encode(deltaproto.IndexAnswer{Patch: patch.Bytes()})
			})
			m := &method{agent: serveAgent(t, mux), earlier: earlier{[]string{dir}}}
			index, err := m.currentIndex(t.Context(), NewMessage(codeAcquire, "URI Acquire",
				Field{"URI", "http://deb.example.org/InRelease"}, Field{"Filename", "partial/InRelease"}, Field{"Signed-By", filepath.Join(dir, tc.keyring)}))
			require.NoError(t, err)
			require.Equal(t, string(current), string(index.Bytes))
			require.Equal(t, tc.wholes, wholes)
		})
	}
}

func serveAgent(t *testing.T, h http.Handler) *local.Agent {
	t.Helper()
	dir, err := os.MkdirTemp("", "") //nolint:usetesting // the path of a socket must be short
	require.NoError(t, err)
	ln, err := (&net.ListenConfig{}).Listen(t.Context(), "unix", filepath.Join(dir, "socket"))
	require.NoError(t, err)
	srv := httptest.NewUnstartedServer(h)
	_ = srv.Listener.Close()
	srv.Listener = ln
	srv.Start()
	t.Cleanup(func() { srv.Close(); _ = os.RemoveAll(dir) })
	return local.New(ln.Addr().String())
}
