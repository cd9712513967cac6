//go:build linux

package patching

import (
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
)

// distribution returns the packages of a version, with a kernel as Ubuntu has it and a library for
// two architectures. From version 2 on, shop needs another library and breaks legacy.
func distribution(version string) []harness.Deb {
	shop := harness.Deb{Name: "shop", Depends: "libshop1"}
	if version != "1" {
		shop = harness.Deb{Name: "shop", Depends: "libshop2", Fields: "Breaks: legacy\n"}
	}
	const same = "Multi-Arch: same\n"
	return []harness.Deb{
		shop,
		{Name: shop.Depends},
		{Name: "db"},
		{Name: "libgl", Arch: runtime.GOARCH, Fields: same},
		{Name: "libgl", Arch: "i386", Fields: same},
		{Name: "linux-generic", Depends: "linux-image-generic (= " + version + ")"},
		{Name: "linux-image-generic", Depends: "linux-image-" + version},
		{Name: "linux-image-" + version},
	}
}

// debs returns the installed packages with their versions.
func debs(r *harness.PrivateRoot) string {
	r.T.Helper()
	return r.Must(`dpkg-query --show --showformat='${db:Status-Abbrev}${Package}=${Version}\n' | sed 's/^ii //' | xargs`)
}

// patchFleet makes three machines that lack version 2 of a distribution:
//
//   - canary has i386 beside its own architecture, and a source on its disk
//   - late has a vendor's pin, a dead source, and the package legacy
//   - older has an older release, and an interrupted dpkg
func patchFleet(m *harness.Mesh) (canary, late, older *harness.PrivateRoot, s harness.PatchSource) {
	m.T.Helper()
	canary, late, older = harness.NewPrivateRootOf(m), harness.NewPrivateRootOf(m), harness.NewPrivateRootOf(m)
	s, oldstable := harness.NewPatchSource(m.T, canary), harness.NewPatchSource(m.T, older)
	s.Release("1", append(distribution("1"), harness.Deb{Name: "legacy"})...)
	oldstable.Release("0.8", harness.Deb{Name: "shop"})
	s.Use(canary)
	s.Use(late)
	oldstable.Use(older)

	canary.InstallByHand(canary.Pack(harness.Deb{Name: "driver", Version: "1"}))
	driver, err := os.ReadFile(canary.Pack(harness.Deb{Name: "driver", Version: "2"}))
	require.NoError(m.T, err)
	canary.Write("/opt/local/driver.deb", string(driver), 0o644)
	canary.Must(`cd /opt/local && apt-ftparchive packages . > Packages && echo 'deb [trusted=yes] file:/opt/local ./' >> /etc/apt/sources.list &&
dpkg --add-architecture i386 && apt-get -q update && apt-get -qy install shop db linux-generic libgl libgl:i386`)

	s.Sh("mkdir www/vendor && cp -a www/dists www/pool www/vendor")
	late.Write("/etc/apt/sources.list.d/vendor.list", strings.Replace(s.Line("/etc/apt/test.gpg"), " stable", "/vendor stable", 1), 0o644)
	late.Write("/etc/apt/preferences.d/vendor", "Package: db\nPin: version 1\nPin-Priority: 1001\n\nPackage: *\nPin: release l=Test-Security\nPin-Priority: 900\n", 0o644)
	late.Must("apt-get -q update && apt-get -qy install shop db legacy linux-generic")
	s.Sh("rm -r www/vendor")

	older.Must("apt-get -q update && apt-get -q download shop && dpkg --unpack shop_*.deb")
	s.Release("2", distribution("2")...)
	oldstable.Release("0.9", harness.Deb{Name: "shop"})
	canary.Must("apt-get -q update")
	late.Must("! apt-get -q update")
	older.Must("apt-get -q update")
	return canary, late, older, s
}

// TestPatchDay types the commands of the operators' page about patches. The canary installs
// the approved updates at once. The others get exactly these a week later, when the package
// source has replaced them and cannot be reached.
func TestPatchDay(t *testing.T) {
	t.Parallel()
	harness.NeedPrivateRoots(t)
	m := harness.NewMesh(t)
	m.Found()
	canary, late, older, s := patchFleet(m)
	m.Run("agents", "label", canary.Agent, "ring=canary")

	steps := harness.ShBlocks(t, harness.Repository+"/docs/operations/patching.md")
	require.Len(t, steps, 5)
	rollOut := steps[4]
	m.Sh("redflag settings set mirror.origins=127.0.0.0/8\n" + strings.Join(steps[:3], "")) // the sources are not on the internet
	preview := m.Sh(steps[3])
	t.Log(preview)
	for _, want := range []string{
		"dry run: 1 of 3 machines", "would keep back linux-generic 2: needs linux-image", "would remove unused libshop1 1",
		"would keep back shop 2: legacy would be removed", "--allow-remove legacy", "would keep back db 2: kept by the preferences",
		"left out: http://" + s.Host + "/vendor/dists/stable/InRelease of " + late.Agent,
	} {
		require.Contains(t, preview, want)
	}
	const kernel = " linux-generic=1 linux-image-1=1 linux-image-generic=1 "
	m.Sh(strings.Replace(rollOut, "--to all", "--to label:ring=canary", 1))
	require.Equal(t, "db=2 driver=1 libgl=2 libgl=2 libshop2=2"+kernel+"shop=2", debs(canary)) //nolint:dupword // two architectures
	require.Equal(t, "libshop2 linux-image-1 linux-image-generic", canary.Must("apt-mark showauto | xargs"))
	require.Equal(t, "iU shop=0.8", debs(older), "a rehearsal changes nothing")
	require.Contains(t, late.Approve("2026-12.1", "--to", "agent:"+late.Agent, "--only", "shop", "--allow-remove", "legacy", "--keep-unused"), "would remove legacy 1")

	s.Sh("rm www/pool/*_2_all.deb")
	require.NoError(t, s.Ln.Close())
	m.Sh(rollOut)
	require.Equal(t, "shop=0.9", debs(older))
	require.Equal(t, "db=1 legacy=1 libshop1=1"+kernel+"shop=1", debs(late))
	require.Contains(t, m.Run("commands", "--agent", late.Agent, "--state", "kept_back"), "shop 2: legacy would be removed")
	late.Succeeds("patches", "2026-12.1")
	require.Equal(t, "db=1 libshop1=1 libshop2=2"+kernel+"shop=2", debs(late))

	var list api.PatchList
	m.RunJSON(&list, "patches", "--agent", older.Agent)
	require.Equal(t, []int{1, 0}, []int{list.Scanned, list.Outdated}, "the agent has scanned after the patch set")
	older.Must("echo Damaged: yes >> /var/lib/dpkg/status")
	m.Run("settings", "set", "agent.scan_interval=2s", "--agent", older.Agent)
	m.Eventually("a scheduled scan finds the machine broken", func() bool {
		m.RunJSON(&list, "patches", "--agent", older.Agent)
		return list.Unknown == 1 && list.Scanned == 0
	})
}
