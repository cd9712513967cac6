package installtest

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/tier"
)

// aptOnBox is a wrapper script for an apt program. It redirects apt to the test machine whose configuration file is
// in its arguments. That machine's repository is its directory pool, which UseApt serves.
const aptOnBox = `#!/bin/sh
set -e
program=PROGRAM
test "$1" = --config-file || exec $program "$@"
box=$(realpath "$(dirname "$2")/../../..")
mkdir -p "$box/etc/preferences.d" "$box/etc/apt.conf.d"
echo "deb [trusted=yes] SERVER${box#TEMP}/pool ./" > "$box/etc/sources.list"
# The hooks of this machine's apt take most of the time of a call, and work outside the box.
export APT_CONFIG="$box/etc/first.conf"
echo "Dir::Etc \"$box/etc\";" > "$APT_CONFIG"
case "$*" in *update*) (cd "$box/pool" && apt-ftparchive packages . > Packages) ;; esac
exec $program "$@" -o Dir::Etc="$box/etc" -o Dir::Etc::sourceparts=- -o Dir::Bin::Methods::http=/usr/lib/apt/methods/http \
  -o Dir::State::status="$box/root/var/lib/dpkg/status" -o Dir::State::extended_states="$box/extended" -o Dir::Log="$box" -o APT::Sandbox::User=root \
  -o DPkg::Options::="--root=$box/root" -o DPkg::Options::=--force-not-root -o DPkg::Options::=--force-bad-path \
  -o DPkg::Options::=--force-unsafe-io -o DPkg::Options::=--force-script-chrootless
`

// source is the address of the only index of a patch set.
const source = "http://packages.test/InRelease"

// UseApt makes this process use an apt that operates on this package's test machines.
func UseApt(tb testing.TB) {
	tb.Helper()
	dir := tb.TempDir()
	temp := filepath.Clean(os.TempDir())
	server := httptest.NewServer(http.FileServer(http.Dir(temp)))
	tb.Cleanup(server.Close)
	for _, name := range []string{"apt-get", "apt-cache", "apt-mark"} {
		program, err := exec.LookPath(name)
		if err != nil {
			return // NeedApt skips the test
		}
		require.NoError(tb, os.WriteFile(filepath.Join(dir, name), []byte(strings.NewReplacer("PROGRAM", program, "SERVER", server.URL, "TEMP", temp).Replace(aptOnBox)), 0o755))
	}
	for _, engine := range []string{"docker", "podman"} { // hide the containers of the real machine from the test machine
		require.NoError(tb, os.WriteFile(filepath.Join(dir, engine), []byte("#!/bin/sh\n"), 0o755))
	}
	tb.Setenv("PATH", dir+":"+os.Getenv("PATH"))
}

// NeedApt creates the private root directory on which apt works in tests. It skips the test if apt is not installed.
func (b Box) NeedApt(tb testing.TB) {
	tb.Helper()
	tier.Programs(tb, "apt-get", "apt-ftparchive")
	b.NeedDpkg(tb)
}

// Offer adds a .deb file to the repository of the test machine.
func (b Box) Offer(tb testing.TB, name, version string, deb []byte) {
	tb.Helper()
	require.NoError(tb, os.MkdirAll(b.Path("pool"), 0o755))
	require.NoError(tb, os.WriteFile(b.Path("pool", name+"_"+version+".deb"), deb, 0o600))
}

// PatchSet returns an encoded patch set. packages maps the name of each package to its version.
func PatchSet(tb testing.TB, packages map[string]string) []byte {
	tb.Helper()
	sum := sha256.Sum256(nil)
	set := api.PatchSet{Indexes: []api.FrozenIndex{{Content: api.Content{SHA256: hex.EncodeToString(sum[:]), Size: 1, Origins: []string{source}}}}}
	for name, version := range packages {
		set.Packages = append(set.Packages, api.PatchPackage{Name: name, Arch: "all", Version: version})
	}
	b, err := json.Marshal(set)
	require.NoError(tb, err)
	return b
}
