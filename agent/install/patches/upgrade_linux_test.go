package patches

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/agent/install"
	"redflag/agent/install/enginetest"
	"redflag/agent/install/installtest"
	"redflag/agent/packages"
	"redflag/agent/packages/patchset"
	"redflag/api"
)

// releaseBox is a grubBox with Debian 12. In the next release, solid replaces fragile and recommends extra.
type releaseBox struct {
	grubBox
	approved *api.PatchSet
	how      *api.Install
	excluded []string
}

const (
	releaseConfig = `Dir "%[1]s/system";
Dir::State::status "%[1]s/root/var/lib/dpkg/status";
Dir::Log "%[1]s";
APT::Install-Recommends "true";
#clear Acquire::http;
#clear DPkg::Pre-Install-Pkgs;
#clear DPkg::Post-Invoke;
DPkg::Options { "%[2]s"; };
`
	releaseSources = "system/etc/apt/sources.list"
	nextRelease    = "base-files 2.0 installed\nextra 2.0 installed\n" + newImage + " 2.0 installed\nsolid 2.0 installed"
)

func newReleaseBox(t *testing.T, initramfs string) releaseBox {
	t.Helper()
	b := releaseBox{grubBox: newGrubBox(t, initramfs), approved: &api.PatchSet{}}
	b.how = &api.Install{Type: api.InstallPatches, Reboot: api.RebootIfNeeded, CheckWithin: 1}
	for _, dir := range []string{"etc/apt/preferences.d", "var/lib/apt/lists/partial", "var/cache/apt", "usr/bin"} {
		require.NoError(t, os.MkdirAll(b.Path("system", dir), 0o755))
	}
	require.NoError(t, os.Symlink("/usr/bin/apt-get", b.Path("system/usr/bin/apt-get")))
	require.NoError(t, os.WriteFile(b.e.Host.Executable, []byte("#!/bin/sh\nexec /usr/lib/apt/methods/http\n"), 0o755))
	b.Write(t, "apt.conf", fmt.Sprintf(releaseConfig, b.Dir, strings.Join(b.DpkgArgs(), `"; "`)))
	b.e.Host.Machine = packages.Of(&system.System{Root: b.Path("system"), Apt: []string{"-c", b.Path("apt.conf")}, Dpkg: b.DpkgArgs()})

	b.InstallByHand(t, b.baseFiles(t, "1.0", "12", "bookworm"))
	b.Offer(t, "base-files", "2.0", b.baseFiles(t, "2.0", "13", "trixie"))
	b.Offer(t, "solid", "2.0", needing(t, "solid", "2.0", newImage+"\nRecommends: extra\nBreaks: fragile\nReplaces: fragile\nPriority: required"))
	b.Offer(t, "extra", "2.0", namedDeb(t, "extra", "2.0", ". "+b.Path("extra.sh")))
	b.Write(t, "extra.sh", "true\n")
	for _, version := range []string{"1.0", "2.0"} {
		require.NoError(t, os.Remove(b.Path("pool", "fragile_"+version+".deb")))
	}
	b.serveTrixie(t)
	b.recordPatchDay(t)

	signed := installtest.PatchSet(t, map[string]string{"base-files": "2.0", "solid": "2.0", "extra": "2.0", newImage: "2.0"})
	require.NoError(t, json.Unmarshal(signed, b.approved))
	b.approved.Upgrade = &api.ReleaseUpgrade{From: "bookworm", To: "trixie"}
	b.approved.Removals = []string{"fragile"}
	b.approved.Closed = true
	b.approved.Frozen = time.Now().AddDate(0, -1, 0)
	return b
}

// recordPatchDay gives the machine an earlier set, to which a rollback would return.
func (b releaseBox) recordPatchDay(t *testing.T) {
	t.Helper()
	set := installtest.PatchSet(t, map[string]string{"solid": "1.0"})
	r := enginetest.RecordFor(api.InstallPatches, "12", set)
	require.NoError(t, b.e.Store.Put(&r, func(dir string) error { return os.WriteFile(filepath.Join(dir, r.FileName), set, 0o600) }))
	require.NoError(t, b.e.Store.SwitchTo(r.Name, r.FolderName()))
}

// requireNoPrevious looks at the agent's report: the dashboard offers a rollback if it has a previous version.
func (b releaseBox) requireNoPrevious(t *testing.T) {
	t.Helper()
	reported, err := b.e.Store.Installed()
	require.NoError(t, err)
	require.Equal(t, "13", reported[0].Version)
	require.Empty(t, reported[0].Previous)
}

func (b releaseBox) baseFiles(t *testing.T, version, number, codename string) []byte {
	t.Helper()
	facts := "ID=debian\nVERSION_ID=" + number + "\nVERSION_CODENAME=" + codename
	return installtest.DebNamed(t, "base-files", version, map[string]string{
		"DEBIAN/postinst":  "#!/bin/sh\necho '" + facts + "' >" + b.Path("system/etc/os-release") + "\n",
		"DEBIAN/conffiles": "/etc/issue\n/etc/motd\n",
		"etc/issue":        codename,
		"etc/motd":         codename,
	})
}

// serveTrixie offers the pool as trixie, at an address that the machine has for bookworm. Like a patch set, it
// lacks the list of source packages.
func (b releaseBox) serveTrixie(t *testing.T) {
	t.Helper()
	scan := exec.Command("apt-ftparchive", "packages", "pool")
	scan.Dir = b.Dir
	list, err := scan.Output()
	require.NoError(t, err)
	name := "main/binary-" + runtime.GOARCH + "/Packages"
	require.NoError(t, os.MkdirAll(filepath.Dir(b.Path("dists/trixie", name)), 0o755))
	b.Write(t, "dists/trixie/"+name, string(list))
	const index = "Codename: trixie\nDate: Wed, 01 Jan 2025 00:00:00 UTC\nArchitectures: %s\nSHA256:\n %x %d %s\n %[2]x %[3]d main/source/Sources\n"
	b.Write(t, "dists/trixie/Release", fmt.Sprintf(index, runtime.GOARCH, sha256.Sum256(list), len(list), name))
	server := httptest.NewServer(http.FileServer(http.Dir(b.Dir)))
	t.Cleanup(server.Close)
	source := " [trusted=yes] " + server.URL + " bookworm main\n"
	b.Write(t, releaseSources, "deb"+source+"deb-src"+source)
}

func (b releaseBox) upgrade(t *testing.T) error {
	t.Helper()
	set, err := b.approved.Encode()
	require.NoError(t, err)
	r := enginetest.RecordFor(api.InstallPatches, "13", set)
	r.Install = b.how
	current, err := b.e.Store.Current(r.Name)
	require.NoError(t, err)
	return b.run(t, install.Progress{New: r, Old: current, Excluded: b.excluded}, set)
}

func (b releaseBox) requireUpgraded(t *testing.T) {
	t.Helper()
	require.Equal(t, nextRelease, b.Packages(t))
	require.Contains(t, installtest.Read(t, b.Path(releaseSources)), " trixie main")
	manual, err := exec.Command("apt-mark", "-c", b.Path("apt.conf"), "showmanual").Output()
	require.NoError(t, err)
	require.Equal(t, "base-files\nsolid\n", string(manual))
	b.requireNoPrevious(t)
}

func TestUpgradeInstallsWhatItHasRehearsed(t *testing.T) {
	b := newReleaseBox(t, "works")
	b.Write(t, "root/etc/motd", "edited")
	manager := b.e.Host.Machine.Manager()
	proposal := &api.PatchSet{Upgrade: b.approved.Upgrade, Closed: true}
	dryRun := &patchset.Job{Set: proposal, DryRun: true, Binary: b.e.Host.Executable, File: b.Path("proposal"), Dir: b.Path("rehearsal")}
	plan, err := manager.Prepare(t.Context(), dryRun, io.Discard)
	require.NoError(t, err)
	found := plan.Result.Upgrade
	require.Equal(t, len(b.approved.Packages), found.Install.Len())
	require.True(t, found.Install.Matcher()(api.PackageVersion{Name: "extra", Arch: "all", Version: "2.0"}))
	require.Equal(t, b.approved.Removals, found.Remove)
	require.Len(t, found.Edited, 1)
	require.Equal(t, "/etc/motd", found.Edited[0].Path)
	require.Contains(t, installtest.Read(t, b.Path(releaseSources)), " bookworm main")

	require.NoError(t, b.upgrade(t))
	b.requireUpgraded(t)
	b.requireBoots(t, "new", "new")
	require.Equal(t, "edited", installtest.Read(t, b.Path("root/etc/motd")))
	require.NoDirExists(t, b.e.Store.Path("app", dirSaved))

	lists, err := manager.Lists(t.Context())
	require.NoError(t, err)
	require.WithinDuration(t, b.approved.Frozen, lists[0].Checked, time.Second)
	current, err := b.e.Store.Current("app")
	require.NoError(t, err)
	require.ErrorContains(t, Register(b.e).CheckRollback(current), "no rollback")
	require.ErrorContains(t, b.upgrade(t), "for another release")
}

// Each cause is found before those above it, so one machine serves for all.
func TestRefusedUpgradeChangesNothing(t *testing.T) {
	b := newReleaseBox(t, "works")
	refuses := func(reason string) {
		require.ErrorContains(t, b.upgrade(t), reason)
		require.NotContains(t, b.Packages(t), "2.0", reason)
		require.Contains(t, installtest.Read(t, b.Path(releaseSources)), " bookworm main", reason)
	}
	b.excluded = []string{"extra"}
	refuses("apt would install extra 2.0, which is excluded")
	b.excluded = nil
	b.at("staged journalled", func() error {
		b.Dpkg(t, "--purge", "fragile")
		return nil
	})
	refuses("changed since the download")
	b.InstallByHand(t, namedDeb(t, "fragile", "1.0", "exit 0"))

	require.NoError(t, os.Remove(b.Path("pool/extra_2.0.deb")))
	refuses("fetch packages")
	b.approved.Removals = nil
	refuses("would remove fragile")
	b.approved.Packages = b.approved.Packages[1:]
	refuses("would install")
	b.Write(t, "system/etc/os-release", "ID=debian\nVERSION_ID=11\nVERSION_CODENAME=bullseye\n")
	refuses("one release at a time")
	b.how.Confined = true
	refuses("patch sets only")
}

// After the power cut the machine calls itself Debian 13, has no link, and apt sees no reason to install extra,
// or to unpack solid again.
func TestUpgradeFinishesAfterAPowerCut(t *testing.T) {
	b := newReleaseBox(t, "works")
	b.at("applying journalled", func() error {
		b.Dpkg(t, "--install", b.Path("pool/base-files_2.0.deb"))
		b.Dpkg(t, "--force-breaks", "--unpack", b.Path("pool/solid_2.0.deb"))
		b.interruptUnpacking(t)
		require.NoError(t, os.RemoveAll(b.Path("pool")))
		require.NoError(t, os.RemoveAll(b.Path("dists")))
		return errPowerCut
	})
	require.NoError(t, b.upgrade(t))
	b.requireUpgraded(t)
	require.Equal(t, len(b.approved.Packages), b.result(t).Installed)
}

func TestUpgradeFinishesAfterDpkgWasKilled(t *testing.T) {
	b := newReleaseBox(t, "works")
	b.Write(t, "extra.sh", "if mkdir "+b.Path("killed")+"; then kill -9 $PPID; fi\n")
	require.NoError(t, b.upgrade(t))
	require.DirExists(t, b.Path("killed"))
	b.requireUpgraded(t)
}

func TestRetryFinishesAFailedUpgrade(t *testing.T) {
	b := newReleaseBox(t, "works")
	b.Write(t, "extra.sh", "false\n")
	require.ErrorContains(t, b.upgrade(t), "no rollback")
	require.Contains(t, b.Packages(t), "extra 2.0 half-configured")
	b.requireNoPrevious(t)
	b.grub(t, "boot")

	b.Write(t, "extra.sh", "true\n")
	require.NoError(t, b.upgrade(t))
	b.requireUpgraded(t)
	b.requireBoots(t, "old,new", "new")
}

// Lost contact is a failure of the same class as a failed check.
func TestUnhealthyUpgradeOnlyLeavesItsKernel(t *testing.T) {
	for initramfs, class := range map[string]api.ErrorClass{"works": api.ErrorHealth, "panic": api.ErrorBoot} {
		t.Run(initramfs, func(t *testing.T) {
			b := newReleaseBox(t, initramfs)
			b.how.Checks = []api.HealthCheck{failingCheck}
			err := b.upgrade(t)
			require.ErrorContains(t, err, "no rollback")
			require.Equal(t, class, install.ClassOf(err))
			b.requireUpgraded(t)
			b.requireBoots(t, "new,old", "old")
		})
	}
}
