package apt

import (
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"redflag/agent/fetch/local"
	"redflag/api"
	"redflag/internal/testing/tier"
)

// updateTwice has apt fetch a source with pdiffs from $1, and after a change again through the test binary $0.
const updateTwice = `
list=www/dists/stable/main/binary-all/Packages
mkdir -p $list.diff etc/apt/apt.conf.d var/lib/apt var/cache/apt
release() {
  printf 'Package: till\nVersion: %s\nArchitecture: all\n\n' $1 >$list
  gzip --keep --force $list
  echo $1 >$list.diff/Index
  for file in $list.gz $list.diff/Index; do
    install -D $file ${file%/*}/by-hash/SHA256/$(sha256sum <$file | cut -c-64)
  done
  apt-ftparchive --no-sha512 release www/dists/stable >Release
  mv Release www/dists/stable
}
echo "deb [trusted=yes arch=all by-hash=$2] $1 stable main" >etc/apt/sources.list
echo "Dir \"$PWD\"; APT::Sandbox::User \"$(id -un)\";" >apt.conf
printf '#!/bin/sh\nREDFLAG_TEST_SOCKET=%s/socket exec %s -test.run ^TestDeltasComeBeforePdiffs$\n' "$PWD" "$0" >http
chmod +x http
export APT_CONFIG=$PWD/apt.conf
unset http_proxy
release 1
apt-get update
release 2
apt-get -o Dir::Bin::Methods::http="$PWD/http" update
cmp $list var/lib/apt/lists/*_Packages`

func TestDeltasComeBeforePdiffs(t *testing.T) {
	if socket := os.Getenv("REDFLAG_TEST_SOCKET"); socket != "" {
		require.NoError(t, Run(t.Context(), Config{Scheme: "http", Own: "/" + ownMethods + "/http", Socket: socket, In: os.Stdin, Out: os.Stdout}))
		return
	}
	tier.Programs(t, "apt-get", "apt-ftparchive")
	for name, tc := range map[string]struct {
		byHash   string
		hasDelta bool
	}{"by name": {"no", true}, "by hash": {"force", true}, "no delta": {"no", false}} {
		t.Run(name, func(t *testing.T) {
			dir, err := os.MkdirTemp("", "") //nolint:usetesting // the path of a socket must be short
			require.NoError(t, err)
			defer os.RemoveAll(dir)
			var askedForPdiffs atomic.Bool
			source := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				askedForPdiffs.CompareAndSwap(false, strings.Contains(r.URL.Path, ".diff/"))
				r.Header.Del("If-Modified-Since") // both releases may be of the same second
				http.FileServer(http.Dir(dir+"/www")).ServeHTTP(w, r)
			}))
			defer source.Close()
			agent := httptest.NewUnstartedServer(agentWithList(t, dir+"/www", source.URL, tc.hasDelta))
			require.NoError(t, agent.Listener.Close())
			agent.Listener, err = (&net.ListenConfig{}).Listen(t.Context(), "unix", dir+"/socket")
			require.NoError(t, err)
			agent.Start()
			defer agent.Close()

			cmd := exec.CommandContext(t.Context(), "sh", "-ec", updateTwice, os.Args[0], source.URL, tc.byHash)
			cmd.Dir = dir
			out, err := cmd.CombinedOutput()
			require.NoError(t, err, "%s", out)
			require.Equal(t, !tc.hasDelta, askedForPdiffs.Load(), "%s", out)
		})
	}
}

// agentWithList can get nothing but, if hasDelta is set, the unpacked list of the source that serves www at url.
func agentWithList(t *testing.T, www, url string, hasDelta bool) http.HandlerFunc {
	t.Helper()
	return func(w http.ResponseWriter, r *http.Request) {
		var request struct {
			List *local.List `json:"list"`
			Path string      `json:"path"`
		}
		_ = json.NewDecoder(r.Body).Decode(&request)
		switch {
		case r.URL.Path == local.PathLimit:
			_, _ = io.WriteString(w, "null")
		case r.URL.Path == local.PathLinkOut:
			assert.NoError(t, os.Link(filepath.Join(www, "dists/stable/main/binary-all/Packages"), request.Path))
		case request.List != nil && hasDelta:
			assert.FileExists(t, strings.Replace(request.List.Packed.Origins[0], url, www, 1))
			_ = json.NewEncoder(w).Encode(api.ContentState{Ready: true})
		default:
			http.NotFound(w, r)
		}
	}
}
