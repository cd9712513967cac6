//go:build linux

package e2e

import (
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// distribution returns the packages of a version, with a kernel as Ubuntu has it and a library for
// two architectures. From version 2 on, shop needs another library and breaks legacy.
func distribution(version string) []deb {
	shop := deb{name: "shop", depends: "libshop1"}
	if version != "1" {
		shop = deb{name: "shop", depends: "libshop2", fields: "Breaks: legacy\n"}
	}
	const same = "Multi-Arch: same\n"
	return []deb{
		shop,
		{name: shop.depends},
		{name: "db"},
		{name: "libgl", arch: runtime.GOARCH, fields: same},
		{name: "libgl", arch: "i386", fields: same},
		{name: "linux-generic", depends: "linux-image-generic (= " + version + ")"},
		{name: "linux-image-generic", depends: "linux-image-" + version},
		{name: "linux-image-" + version},
	}
}

// debs returns the installed packages with their versions.
func (r *privateRoot) debs() string {
	r.t.Helper()
	return r.must(`dpkg-query --show --showformat='${db:Status-Abbrev}${Package}=${Version}\n' | sed 's/^ii //' | xargs`)
}

// patchFleet makes three machines that lack version 2 of a distribution:
//
//   - canary has i386 beside its own architecture, and a source on its disk
//   - late has a vendor's pin, a dead source, and the package legacy
//   - older has an older release, and an interrupted dpkg
func patchFleet(m *mesh) (canary, late, older *privateRoot, s patchSource) {
	m.t.Helper()
	canary, late, older = newPrivateRootOf(m), newPrivateRootOf(m), newPrivateRootOf(m)
	s, oldstable := newPatchSource(m.t, canary), newPatchSource(m.t, older)
	s.release("1", append(distribution("1"), deb{name: "legacy"})...)
	oldstable.release("0.8", deb{name: "shop"})
	s.use(canary)
	s.use(late)
	oldstable.use(older)

	canary.installByHand(canary.pack(deb{name: "driver", version: "1"}))
	driver, err := os.ReadFile(canary.pack(deb{name: "driver", version: "2"}))
	require.NoError(m.t, err)
	canary.write("/opt/local/driver.deb", string(driver), 0o644)
	canary.must(`cd /opt/local && apt-ftparchive packages . > Packages && echo 'deb [trusted=yes] file:/opt/local ./' >> /etc/apt/sources.list &&
dpkg --add-architecture i386 && apt-get -q update && apt-get -qy install shop db linux-generic libgl libgl:i386`)

	s.sh("mkdir www/vendor && cp -a www/dists www/pool www/vendor")
	late.write("/etc/apt/sources.list.d/vendor.list", strings.Replace(s.line("/etc/apt/test.gpg"), " stable", "/vendor stable", 1), 0o644)
	late.write("/etc/apt/preferences.d/vendor", "Package: db\nPin: version 1\nPin-Priority: 1001\n\nPackage: *\nPin: release l=Test-Security\nPin-Priority: 900\n", 0o644)
	late.must("apt-get -q update && apt-get -qy install shop db legacy linux-generic")
	s.sh("rm -r www/vendor")

	older.must("apt-get -q update && apt-get -q download shop && dpkg --unpack shop_*.deb")
	s.release("2", distribution("2")...)
	oldstable.release("0.9", deb{name: "shop"})
	canary.must("apt-get -q update")
	late.must("! apt-get -q update")
	older.must("apt-get -q update")
	return canary, late, older, s
}

// TestPatchDay types the commands of the operators' page about patches. The canary installs
// the approved updates at once. The others get exactly these a week later, when the package
// source has replaced them and cannot be reached.
func TestPatchDay(t *testing.T) {
	t.Parallel()
	needPrivateRoots(t)
	m := newMesh(t)
	m.found()
	canary, late, older, s := patchFleet(m)
	m.run("agents", "label", canary.agent, "ring=canary")

	steps := shBlocks(t, "../docs/operations/patching.md")
	require.Len(t, steps, 4)
	m.sh("redflag settings set mirror.origins=127.0.0.0/8\n" + steps[0]) // the sources are not on the internet
	preview := m.sh(steps[1])
	t.Log(preview)
	for _, want := range []string{
		"rehearsal: 1 of 3 machines", "would keep back linux-generic 2: needs linux-image", "would remove unused libshop1 1",
		"would keep back shop 2: legacy would be removed", "--allow-remove legacy", "would keep back db 2: kept by the preferences",
		"left out: http://" + s.host + "/vendor/dists/stable/InRelease of " + late.agent,
	} {
		require.Contains(t, preview, want)
	}
	const kernel = " linux-generic=1 linux-image-1=1 linux-image-generic=1 "
	m.sh(steps[2])
	require.Equal(t, "db=2 driver=1 libgl=2 libgl=2 libshop2=2"+kernel+"shop=2", canary.debs()) //nolint:dupword // two architectures
	require.Equal(t, "libshop2 linux-image-1 linux-image-generic", canary.must("apt-mark showauto | xargs"))
	require.Equal(t, "iU shop=0.8", older.debs(), "a rehearsal changes nothing")
	require.Contains(t, late.approve("2026-12.1", "--to", "agent:"+late.agent, "--only", "shop", "--allow-remove", "legacy", "--keep-unused"), "would remove legacy 1")

	s.sh("rm www/pool/*_2_all.deb")
	require.NoError(t, s.ln.Close())
	m.sh(steps[3])
	require.Equal(t, "shop=0.9", older.debs())
	require.Equal(t, "db=1 legacy=1 libshop1=1"+kernel+"shop=1", late.debs())
	require.Contains(t, m.run("commands", "--agent", late.agent, "--state", "kept_back"), "shop 2: legacy would be removed")
	late.succeeds("patches", "2026-12.1")
	require.Equal(t, "db=1 libshop1=1 libshop2=2"+kernel+"shop=2", late.debs())

	var list api.PatchList
	m.runJSON(&list, "patches", "--agent", older.agent)
	require.Equal(t, []int{1, 0}, []int{list.Scanned, list.Outdated}, "the agent has scanned after the patch set")
	older.must("echo Damaged: yes >> /var/lib/dpkg/status")
	m.run("settings", "set", "agent.scan_interval=2s", "--agent", older.agent)
	m.eventually("a scheduled scan finds the machine broken", func() bool {
		m.runJSON(&list, "patches", "--agent", older.agent)
		return list.Unknown == 1 && list.Scanned == 0
	})
}
