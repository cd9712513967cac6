package patches

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/agent/host/versions"
	"redflag/agent/install"
	"redflag/agent/install/enginetest"
	"redflag/agent/install/installtest"
	"redflag/agent/packages"
	"redflag/api"
)

// withLoader adds shim and GRUB to a machine, with dependencies as Debian's, and returns a set that updates them and fragile.
func (b grubBox) withLoader(t *testing.T) (versions.Record, []byte) {
	t.Helper()
	approved := map[string]string{"fragile": "2.0"}
	for _, p := range [][2]string{
		{"libefivar1", "solid"},
		{"grub-common", "libefivar1 (>= VERSION), fragile"},
		{"grub-pc", "grub-common (= VERSION)"},
		{"grub-efi-amd64-signed", "grub-common (>= VERSION)"},
		{"shim-signed", "grub-common"},
	} {
		name, depends := p[0], p[1]
		for _, version := range []string{"1.0", "2.0"} {
			b.Offer(t, name, version, needing(t, name, version, strings.ReplaceAll(depends, "VERSION", version)))
		}
		approved[name] = "2.0"
	}
	old, err := filepath.Glob(b.Path("pool", "*_1.0.deb"))
	require.NoError(t, err)
	b.Dpkg(t, append([]string{"--install"}, old...)...)
	set := installtest.PatchSet(t, approved)
	r := enginetest.RecordFor(api.InstallPatches, "2026.1", set)
	r.Install.CheckWithin = 1
	return r, set
}

// upgraded returns the names of the packages that have version 2.0. All must be configured.
func (b grubBox) upgraded(t *testing.T) string {
	t.Helper()
	var names []string
	for line := range strings.Lines(b.Packages(t)) {
		f := strings.Fields(line)
		require.Equal(t, "installed", f[2], f[0])
		if f[1] == "2.0" {
			names = append(names, f[0])
		}
	}
	return strings.Join(names, " ")
}

const wholeLoader = "grub-common grub-efi-amd64-signed grub-pc libefivar1 shim-signed"

func TestRollbackKeepsALoaderThatHasBooted(t *testing.T) {
	b := newGrubBox(t, "works")
	r, set := b.withLoader(t)
	r.Install.Checks = []api.HealthCheck{failingCheck}
	enginetest.RequireRolledBack(t, b.run(t, install.Progress{New: r}, set))
	require.Empty(t, b.upgraded(t), "the firmware has not seen the new shim")

	r.Install.Reboot = api.RebootAlways
	enginetest.RequireRolledBack(t, b.run(t, install.Progress{New: r}, set))
	require.Equal(t, wholeLoader, b.upgraded(t))
}

func TestRollbackByCommandKeepsALoaderThatHasBooted(t *testing.T) {
	b := newGrubBox(t, "works")
	r, set := b.withLoader(t)
	require.NoError(t, b.run(t, install.Progress{New: r}, set))
	b.grub(t, "boot") // by a person
	require.NoError(t, b.undo(t))
	require.Equal(t, wholeLoader, b.upgraded(t))
}

func TestFailedGRUBTakesTheNewShimAlong(t *testing.T) {
	b := newGrubBox(t, "works")
	r, set := b.withLoader(t)
	b.Offer(t, "grub-efi-amd64-signed", "2.0", namedDeb(t, "grub-efi-amd64-signed", "2.0", "exit 1"))
	err := b.run(t, install.Progress{New: r}, set)
	enginetest.RequireRolledBack(t, err)
	require.ErrorContains(t, err, "updated in part")
	require.Empty(t, b.upgraded(t))
}

func TestShimWaitsForItsGRUB(t *testing.T) {
	const grub = "grub-efi-amd64-signed"
	b := newGrubBox(t, "works")
	r, whole := b.withLoader(t)
	requireWaits := func(r versions.Record, set []byte, advice string) {
		t.Helper()
		require.NoError(t, b.run(t, install.Progress{New: r}, set))
		require.NotContains(t, b.upgraded(t), "signed")
		kept := b.result(t).Kept
		require.Equal(t, "shim-signed", kept[len(kept)-1].Name)
		require.Contains(t, kept[len(kept)-1].Reason, "needs "+grub+" 2.0; "+advice)
	}
	remainder := installtest.PatchSet(t, map[string]string{"shim-signed": "2.0", "fragile": "2.0"})
	requireWaits(enginetest.RecordFor(api.InstallPatches, "2026.0", remainder), remainder, "approve that too")
	require.Equal(t, "fragile", b.upgraded(t))

	b.apt(t, "apt-mark", "hold", grub)
	requireWaits(r, whole, "shim follows")
}

// guarded lets apt's checks see the machine's files, and adds some.
func (b grubBox) guarded(t *testing.T, files map[string]string) {
	t.Helper()
	sys := b.e.Host.Machine.System
	b.e.Host.Machine = packages.With(sys, packages.Apt(&system.System{Root: sys.Root, Dpkg: b.DpkgArgs()}))
	require.NoError(t, os.Symlink("/usr", sys.Path("usr"))) // for its programs
	for name, text := range files {
		require.NoError(t, os.MkdirAll(filepath.Dir(sys.Path(name)), 0o700))
		require.NoError(t, os.WriteFile(sys.Path(name), []byte(text), 0o600))
	}
}

func TestClonedMachineKeepsItsLoaderBack(t *testing.T) {
	b := newGrubBox(t, "works")
	r, set := b.withLoader(t)
	b.guarded(t, map[string]string{"boot/grub/i386-pc/core.img": "", "var/cache/debconf/config.dat": "Name: grub-pc/install_devices\nValue: /dev/original\n"})
	require.NoError(t, b.run(t, install.Progress{New: r}, set))
	require.Equal(t, "fragile libefivar1", b.upgraded(t))
	require.Len(t, b.result(t).Kept, 4)
	for _, k := range b.result(t).Kept {
		require.Regexp(t, "/dev/original does not exist.*debconf-set-selections", k.Reason)
	}

	b.Write(t, "system/var/cache/debconf/config.dat", "Name: grub-pc/install_devices\nValue: /boot\n")
	require.NoError(t, b.run(t, install.Progress{New: r}, set))
	require.Equal(t, "fragile "+wholeLoader, b.upgraded(t))
}

func TestFullBootKeepsOnlyTheKernelBack(t *testing.T) {
	b := newGrubBox(t, "works")
	b.guarded(t, nil)
	require.NoError(t, os.Truncate(b.Path(oldInitramfs), 1<<43)) // a hole takes no room
	r, set := patchSet(t)
	require.NoError(t, b.run(t, install.Progress{New: r}, set))
	require.Equal(t, "fragile", b.upgraded(t))
	require.Contains(t, b.result(t).Kept[0].Reason, "free space in /boot")
}
