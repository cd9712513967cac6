//go:build linux

package packages

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/base/telemetry"
	"redflag/internal/testing/tier"
)

// outdatedMachine returns a machine that lacks a new kernel and an update of a package that it got without the mesh,
// and the path at which the source still has the installed version of that package.
func outdatedMachine(t *testing.T) (*harness.Mesh, *harness.PrivateRoot, string) {
	t.Helper()
	harness.NeedPrivateRoots(t)
	m := harness.NewMesh(t)
	m.Found()
	m.Run("settings", "set", "agent.deltas=always")
	r := harness.NewPrivateRootOf(m)
	s := harness.NewPatchSource(t, r)
	release := func(version, kernel string) {
		s.Replace("shop", version, map[string][]byte{"usr/bin/shop": harness.Edition(t, version, 300_000)})
		s.Replace(kernel, version, map[string][]byte{"opt/" + kernel: harness.Edition(t, version, 400_000)})
		s.Release(version, harness.Deb{Name: "system", Depends: kernel})
	}
	release("1", "system-image-6.1.0-9-all")
	s.Use(r)
	r.Must("apt-get -q update && apt-get -qy install shop system")
	old := harness.Must(os.ReadFile(s.Pool("shop", "1")))
	release("2.0", "system-image-6.1.0-10-all")
	require.NoError(t, os.WriteFile(s.Pool("shop", "1"), old, 0o644)) // as the main archive has it beside the security archive
	s.Index()
	r.Must("apt-get -q update")
	m.Finish("rollout", "create", "--kind", "scan", "--to", "all")
	m.Eventually("the node knows the installed packages", func() bool { return strings.Contains(m.Run("packages"), "shop") })
	return m, r, s.Pool("shop", "1")
}

func TestPatchSetAsDeltas(t *testing.T) {
	t.Parallel()
	m, r, _ := outdatedMachine(t)
	preview := r.Approve("2026-12")
	require.Contains(t, preview, "region eu has deltas for 2 of 3 packages")
	const estimate = `1 machine in 1 site: about \d\d?(\.\d+)? kB` // the whole packages have over 200 kB
	require.Regexp(t, estimate, preview)
	require.Regexp(t, estimate, m.Run("rollout", "create", "2026-12", "--to", "all", "--dry-run"))
	require.Equal(t, 2, strings.Count(m.Log("n1"), `"delta made"`))
	done := m.Finish("rollout", "create", "2026-12", "--to", "all")
	require.Equal(t, "2.0 install ok installed", r.Dpkg("shop"))
	require.Equal(t, 2, strings.Count(r.Read("/var/log/agent.log"), "content rebuilt from a delta"))
	require.Equal(t, 2, strings.Count(m.Log("n1"), `"delta made"`), "the deltas that were made ahead are those that the machine needs")
	require.Equal(t, 2, strings.Count(r.Read("/var/log/agent.log"), `"form":"compact"`))
	require.Regexp(t, `deltas and compression saved \d{3}\.\d KiB`, m.Run("rollout", "show", done.ID)) // the size depends on the binary
}

func TestApprovalMakesWhatItsPreviewCouldNot(t *testing.T) {
	t.Parallel()
	m, r, earlier := outdatedMachine(t)
	require.NoError(t, os.Rename(earlier, earlier+".away"))
	require.Contains(t, r.Approve("2026-12", "--dry-run"), "has deltas for 1 of 3 packages")
	require.NoError(t, os.Rename(earlier+".away", earlier))

	r.Approve("2026-12")
	m.Eventually("both deltas are made before a machine asks", func() bool { return strings.Count(m.Log("n1"), `"delta made"`) == 2 })
}

// A set whose first package would fit, and the second not, must not begin.
func TestAllowanceCountsTheRealDeltas(t *testing.T) {
	tier.Release(t, "compresses megabytes with xz several times")
	t.Parallel()
	harness.NeedPrivateRoots(t)
	m := harness.NewMesh(t)
	m.Found()
	r := harness.NewPrivateRootOf(m)
	s := harness.NewPatchSource(t, r)
	release := func(version string, seed byte) {
		for i, name := range []string{"maps", "prices"} {
			data := make([]byte, 2_000_000)
			_, _ = rand.NewChaCha8([32]byte{seed, byte(i)}).Read(data)
			s.Replace(name, version, map[string][]byte{"opt/" + name: data})
		}
		s.Release(version)
	}
	set := func(version string, seed byte, limit string) []string {
		release(version, seed)
		r.Must("apt-get -q update")
		m.Finish("rollout", "create", "--kind", "scan", "--to", "all")
		r.Approve("2026-1" + version)
		m.Run("settings", "set", "site.monthly_limit="+limit, "--agent", r.Agent)
		return []string{"rollout", "create", "2026-1" + version}
	}
	release("0", 0)
	s.Use(r)
	r.Must("apt-get -q update && apt-get -qy install maps prices")
	require.Equal(t, "succeeded", m.FinishOnceAffordable(r.Agent, func() {
		require.NotRegexp(t, telemetry.MessageContentFetched+`".*"name":"(maps|prices)_`, r.Read("/var/log/agent.log"))
	}, set("1", 1, "3500kB")...).State)

	m.Finish(append(set("2", 1, "7MB"), "--to", "all")...) // only their deltas fit
	require.Equal(t, 2, strings.Count(r.Read("/var/log/agent.log"), "content rebuilt from a delta"))
}

// The source drops the installed version, so the node's copy is the only base. It is also the oldest file of a full mirror.
func TestFullMirrorKeepsTheInstalledVersion(t *testing.T) {
	tier.Release(t, "adds a full mirror to TestPatchSetAsDeltas")
	t.Parallel()
	m, r, earlier := outdatedMachine(t)
	m.Run("settings", "set", "node.mirror_quota=4MiB")
	pool := r.Must("apt-get download --print-uris shop | cut -d\\' -f2 | xargs dirname") + "/"
	m.Run("mirror", "fetch", pool+filepath.Base(earlier))
	require.NoError(t, os.Remove(earlier))
	for i := range 6 {
		name, data := fmt.Sprint("other", i), make([]byte, 900_000)
		_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(data)
		require.NoError(t, os.WriteFile(filepath.Join(filepath.Dir(earlier), name), data, 0o644))
		m.Run("mirror", "fetch", pool+name)
	}
	m.AwaitLog("n1", "content evicted")
	require.Contains(t, r.Approve("2026-12"), "region eu has deltas for 2 of 3 packages")
}

// The stick has version 2 of the package, which has nothing in common with the installed one.
func TestPackageOnAStickIsABase(t *testing.T) {
	t.Parallel()
	harness.NeedPrivateRoots(t)
	m := harness.NewMesh(t)
	m.Found()
	m.Run("settings", "set", "agent.deltas=always")
	r := harness.NewPrivateRootOf(m)
	s := harness.NewPatchSource(t, r)
	s.Replace("shop", "1", map[string][]byte{"usr/bin/shop": []byte("small")})
	s.Use(r)
	r.Must("apt-get -q update && apt-get -qy install shop")
	approve := func(set, version string) {
		s.Replace("shop", version, map[string][]byte{"usr/bin/shop": harness.Edition(t, version, 300_000)})
		s.Index()
		r.Must("apt-get -q update")
		m.Finish("rollout", "create", "--kind", "scan", "--to", "all")
		r.Approve(set)
	}
	approve("2026-11", "2")
	m.Run("settings", "set", "maintenance.windows="+time.Now().UTC().Add(72*time.Hour).Format("Mon")+" 02:00-03:00 UTC")
	var first harness.Rollout
	m.RunJSON(&first, "rollout", "create", "2026-11", "--to", "all")
	m.Run("stick", r.Path("/tmp/stick/november"), "--to", "all")
	m.Run("rollout", "abort", first.ID)
	m.Run("settings", "unset", "maintenance.windows")
	require.Regexp(t, `patches 2026-11 \(\d+ files\): no command asks for it`, r.Must("redflag agent import /tmp/stick"))
	require.Contains(t, r.Must("echo cut >/tmp/stick/"+strings.Repeat("a", 64)+"; redflag agent import /tmp/stick/; echo code $?"), "code 1")

	approve("2026-12", "3")
	m.Finish("rollout", "create", "2026-12", "--to", "all")
	require.Equal(t, "3 install ok installed", r.Dpkg("shop"))
	require.Contains(t, r.Read("/var/log/agent.log"), "content rebuilt from a delta")
}
