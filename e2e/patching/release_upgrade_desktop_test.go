//go:build linux

package patching

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// TestReleaseUpgradeOfARealDesktop compares the set that would be signed with the plan of apt-get dist-upgrade. The set has
// packages only if the machine has answered within the default of --rehearse-within.
func TestReleaseUpgradeOfARealDesktop(t *testing.T) {
	tier.Release(t, "downloads and installs a Debian desktop")
	harness.NeedPrivateRoots(t)
	tier.Programs(t, "mmdebstrap")
	build := exec.Command(harness.Must(filepath.Abs("testdata/desktop.sh")))
	build.Dir = t.TempDir()
	out, err := build.CombinedOutput()
	require.NoError(t, err, "%s", out)
	archive := httptest.NewServer(http.FileServer(http.Dir(build.Dir + "/www")))
	t.Cleanup(archive.Close)

	m := harness.NewMesh(t)
	m.CommandTime = 15 * time.Minute
	m.Found()
	m.Run("settings", "set", "mirror.changelogs=false", "agent.deltas=never") // the archive has no packages
	r := harness.NewPrivateSystem(m, nil, build.Dir+"/root", "desktop", "--swarm-listen", "127.0.0.1:0")
	r.ResizeDisk("16g")
	r.Allow(archive.Listener.Addr().String())
	use := func(release string) {
		r.Write("/etc/apt/sources.list", fmt.Sprintf("deb %[1]s %[2]s main\ndeb %[1]s %[2]s-security main\n", archive.URL, release), 0o644)
		r.Must("apt-get -q update")
	}
	use("bookworm")
	installed := len(strings.Fields(r.Must(`dpkg-query --show --showformat='${Package} '`)))
	require.GreaterOrEqual(t, installed, 800)
	r.Scan()

	before := r.AptState()
	began := time.Now()
	var preview struct{ Set api.PatchSet }
	m.RunJSON(&preview, "patches", "approve", "13", "--release", "trixie", "--dry-run")
	t.Logf("%d packages: the preview takes %s, installs %d and removes %d", installed, time.Since(began), len(preview.Set.Packages), len(preview.Set.Removals))
	require.Equal(t, before, r.AptState())
	var approved []string
	for _, p := range preview.Set.Packages {
		approved = append(approved, p.Name+"="+p.Version)
	}

	use("trixie")
	r.Must("apt-get --simulate dist-upgrade >/tmp/plan")
	require.ElementsMatch(t, strings.Fields(r.Must(`sed -nE 's/^Inst (\S+) [^(]*\((\S+) .*/\1=\2/p' /tmp/plan | sort -u`)), approved)
	require.ElementsMatch(t, strings.Fields(r.Must(removedForGood)), preview.Set.Removals)
	require.Greater(t, len(approved), installed/2)
	require.NotEmpty(t, preview.Set.Removals)
}

// removedForGood leaves out the packages that apt removes only to install them again.
const removedForGood = `awk '$1 == "Remv" { gone[$2] } $1 == "Inst" { delete gone[$2] } END { for (name in gone) print name }' /tmp/plan`
