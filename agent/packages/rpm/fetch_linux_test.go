package rpm

import (
	"cmp"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/fetch/local"
	"redflag/api"
	"redflag/internal/distro/sources/repomd"
	"redflag/p2p/contentstore"
)

// refusingAgent returns an agent that answers each request to the mesh with an error, and has one file from the repository.
func refusingAgent(t *testing.T, refusal error, file []byte) *local.Agent {
	t.Helper()
	socket := filepath.Join(t.TempDir(), "s")
	ln, err := net.Listen("unix", socket)
	require.NoError(t, err)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == local.PathRepository {
			w.Write(file)
			return
		}
		w.WriteHeader(http.StatusConflict)
		json.NewEncoder(w).Encode(api.Errorf(cmp.Or(local.RefusalCode(refusal), api.CodeConflict), "%v", refusal))
	})}
	go server.Serve(ln)
	t.Cleanup(func() { server.Close() })
	return local.New(socket)
}

func TestHeldPackageIsNotFetched(t *testing.T) {
	content := []byte("a package")
	from, _ := repomd.ParseAddress("http://repository.invalid/")
	file := &frozenFile{repomd.Package{Name: "curl", File: repomd.File{
		Path: "curl.rpm", Size: int64(len(content)), SHA256: fmt.Sprintf("%x", sha256.Sum256(content)), SHA512: fmt.Sprintf("%x", sha512.Sum512(content)),
	}}, from}
	fetch := func(refusal error) error {
		_, err := (&Frozen{bases: NewBases(nil), agent: refusingAgent(t, refusal, content), dir: t.TempDir()}).fetch(t.Context(), file)
		return err
	}
	require.NoError(t, fetch(contentstore.ErrStalled))
	require.True(t, local.IsHeld(fetch(contentstore.ErrHeld)))
}

func TestWrongFileIsKeptBackOnlyIfTheNodesLackIt(t *testing.T) {
	require.True(t, isRefusal(repomd.ErrChecksum, api.Errorf(api.CodeNotFound, "the repository has another file")))
	require.False(t, isRefusal(repomd.ErrChecksum, api.Errorf(api.CodeUnavailable, "no node answers")))
	require.False(t, isRefusal(api.Errorf(api.CodeUnavailable, "the link is down"), nil))
}
