//go:build linux

package patches

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/versions"
	"redflag/agent/install"
	"redflag/agent/install/enginetest"
	"redflag/agent/install/installtest"
	"redflag/api"
)

const cutsPower = "#!/bin/sh\ntest -z \"$CUT\" || kill -9 $PPID\n"

// losePower begins a set. dpkg unpacks solid, and dies in the package whose preinst is cutsPower.
func (b box) losePower(t *testing.T, r versions.Record, set []byte, during string) {
	t.Helper()
	b.Begin(t, install.Progress{New: r})
	cut := errors.New("power cut")
	require.ErrorIs(t, b.Work(t, set, func(step string) error {
		if step == string(install.StageApplying)+" journalled" {
			return cut
		}
		return nil
	}), cut)
	dpkg := exec.Command("dpkg", append(b.DpkgArgs(), "--unpack", b.Path("pool", "solid_2.0.deb"), b.Path("pool", during))...)
	dpkg.Env = append(os.Environ(), "CUT=1")
	require.Error(t, dpkg.Run())
}

// The set has upgraded the agent's own package, and the agent that began it has stored no plan.
func TestPatchSetContinuesWithoutAStoredPlan(t *testing.T) {
	b := patchBox(t)
	r, set := patchSet(t)
	b.Begin(t, install.Progress{New: r})
	replaced := errors.New("the agent is replaced")
	require.ErrorIs(t, b.Work(t, set, func(step string) error {
		if step == string(install.StageApplying)+" journalled" {
			return replaced
		}
		return nil
	}), replaced)
	require.NoError(t, os.Remove(b.Engine(t).Store.Files(&r, r.FileName+".plan")))

	require.NoError(t, b.Work(t, set, nil))
	require.Equal(t, allNew, b.Packages(t))
}

// Each kernel is a new package. Of such a package, dpkg has noted too little for apt to recognise its version.
func TestPatchSetContinuesAfterAPowerCutInANewPackage(t *testing.T) {
	b := patchBox(t)
	b.Offer(t, "solid", "2.0", needing(t, "solid", "2.0", "kernel"))
	b.Offer(t, "kernel", "2.0", installtest.DebNamed(t, "kernel", "2.0", map[string]string{
		"DEBIAN/preinst": cutsPower,
		"DEBIAN/control": "Package: kernel\nVersion: 2.0\nArchitecture: all\nDepends: fragile\nMaintainer: nobody\nDescription: a test\n",
	}))
	set := installtest.PatchSet(t, map[string]string{"solid": "2.0", "kernel": "2.0"})
	b.losePower(t, enginetest.RecordFor(api.InstallPatches, "2026.1", set), set, "kernel_2.0.deb")
	require.Contains(t, b.Packages(t), "kernel 2.0 half-installed")

	require.NoError(t, b.Work(t, set, nil))
	require.Equal(t, "fragile 1.0 installed\nkernel 2.0 installed\nsolid 2.0 installed", b.Packages(t))
	require.Equal(t, 2, b.result(t).Installed)
}

// The power fails while dpkg unpacks a package on which an already unpacked package depends.
func TestPatchSetContinuesAfterAPowerCut(t *testing.T) {
	b := patchBox(t)
	b.Offer(t, "solid", "2.0", needing(t, "solid", "2.0", "fragile (= 2.0)"))
	b.Offer(t, "fragile", "2.0", installtest.DebNamed(t, "fragile", "2.0", map[string]string{"DEBIAN/preinst": cutsPower}))
	r, set := patchSet(t)
	b.losePower(t, r, set, "fragile_2.0.deb")
	require.Equal(t, "fragile 1.0 half-installed\nsolid 2.0 unpacked", b.Packages(t))

	require.NoError(t, b.Work(t, set, nil))
	require.Equal(t, allNew, b.Packages(t))
	require.Equal(t, 2, b.result(t).Installed)
}

// dpkg notes the new version of a package before it has finished unpacking it. apt then sees nothing to unpack.
func TestPatchSetContinuesAfterAPowerCutLateInUnpacking(t *testing.T) {
	b := patchBox(t)
	b.Offer(t, "fragile", "2.0", installtest.DebNamed(t, "fragile", "2.0", map[string]string{"DEBIAN/preinst": cutsPower}))
	r, set := patchSet(t)
	b.losePower(t, r, set, "fragile_2.0.deb")
	b.Dpkg(t, "--unpack", b.Path("pool", "solid_2.0.deb")) // writes dpkg's journal to its status file
	b.interruptUnpacking(t)

	require.NoError(t, b.Work(t, set, nil))
	require.Equal(t, allNew, b.Packages(t))
	require.Equal(t, 2, b.result(t).Installed)
}

// interruptUnpacking gives the unpacked package the state that it has had a moment earlier, when no script runs.
func (b box) interruptUnpacking(t *testing.T) {
	t.Helper()
	path := b.Path("root/var/lib/dpkg/status")
	status := installtest.Read(t, path)
	require.Contains(t, status, "ok unpacked")
	require.NoError(t, os.WriteFile(path, []byte(strings.Replace(status, "ok unpacked", "reinstreq unpacked", 1)), 0o644))
}

// During the download, somebody installs a package that depends on a package that the set may remove.
func TestPatchSetPlansAgainIfTheMachineChanges(t *testing.T) {
	b := patchBox(t)
	b.Offer(t, "solid", "2.0", needing(t, "solid", "2.0", "solid\nBreaks: fragile"))
	b.Offer(t, "user", "1.0", needing(t, "user", "1.0", "fragile"))
	apt, err := exec.LookPath("apt-get")
	require.NoError(t, err)
	dir := t.TempDir()
	script := fmt.Sprintf("#!/bin/sh\n%s \"$@\" || exit\ncase \"$*\" in *--download-only*) dpkg %s --install %s ;; esac\n", apt, strings.Join(b.DpkgArgs(), " "), b.Path("pool", "user_1.0.deb"))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "apt-get"), []byte(script), 0o755))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	set := append([]byte(`{"removals":["fragile"],`), installtest.PatchSet(t, map[string]string{"solid": "2.0"})[1:]...)

	require.NoError(t, b.Install(t, enginetest.RecordFor(api.InstallPatches, "2026.1", set), set))
	require.Equal(t, allOld+"\nuser 1.0 installed", b.Packages(t))
	require.Equal(t, "user would be removed", b.result(t).Kept[0].Reason)
}

// As usual, the source has no version to which the broken package could be rolled back.
func TestPatchSetFailsAgainWhileAPackageIsBroken(t *testing.T) {
	b := patchBox(t)
	require.NoError(t, os.Remove(b.Path("pool", "fragile_1.0.deb")))
	b.Offer(t, "fragile", "2.0", namedDeb(t, "fragile", "2.0", "test -e "+b.Path("fixed")))
	r, set := patchSet(t)
	require.ErrorContains(t, b.Install(t, r, set), "fragile")
	require.ErrorContains(t, b.Install(t, r, set), "fragile")
	require.NoError(t, os.WriteFile(b.Path("fixed"), nil, 0o600))
	require.NoError(t, b.Install(t, r, set))
	require.Equal(t, allNew, b.Packages(t))
}

func TestPatchSetThatIsPartlyUndoneIsNotRolledBack(t *testing.T) {
	b := patchBox(t)
	b.cannotReturn(t, "fragile")
	r, set := patchSet(t)
	r.Install.Checks, r.Install.CheckWithin = []api.HealthCheck{{Kind: api.CheckCommand, Target: "false"}}, api.Duration(1)
	require.ErrorContains(t, b.Install(t, r, set), "could not be restored: fragile 1.0")
	require.Equal(t, "fragile 2.0 installed\nsolid 1.0 installed", b.Packages(t))
}

func TestPatchSetThatChangesNothingHasNothingToRestore(t *testing.T) {
	b := patchBox(t)
	set := installtest.PatchSet(t, map[string]string{"solid": "1.0"})
	r := enginetest.RecordFor(api.InstallPatches, "2026.1", set)
	r.Install.Checks, r.Install.CheckWithin = []api.HealthCheck{{Kind: api.CheckCommand, Target: "false"}}, api.Duration(1)
	var rolledBack *install.RolledBackError
	require.ErrorAs(t, b.Install(t, r, set), &rolledBack)
	require.Equal(t, allOld, b.Packages(t))
}
