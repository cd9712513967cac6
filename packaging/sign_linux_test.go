package packaging

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/tier"
)

// TestReleasesFollowEachOther publishes tiny releases, replaces the key on the way, and installs them with apt and dnf.
func TestReleasesFollowEachOther(t *testing.T) {
	tier.CI(t, "creates keys and repositories")
	tier.Root(t)
	tier.Programs(t, "gpg", "gpgv", "apt-ftparchive", "createrepo_c", "rpmsign", "rpmbuild", "dnf")
	dir, err := os.MkdirTemp("", "rf-") //nolint:usetesting // gpg's sockets need a short path
	require.NoError(t, err)
	defer os.RemoveAll(dir)
	files := http.FileServer(http.Dir(filepath.Join(dir, "www")))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Del("If-Modified-Since") // two releases may be of the same second
		files.ServeHTTP(w, r)
	}))
	defer server.Close()
	out, err := exec.CommandContext(t.Context(), "bash", "testdata/releases.sh", dir, server.URL).CombinedOutput()
	require.NoError(t, err, "%s", out)
}
