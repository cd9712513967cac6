package patches

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/install/enginetest"
	"redflag/agent/install/installtest"
	"redflag/api"
	"redflag/internal/base/durable"
)

func control(name, version, fields string) string {
	return fmt.Sprintf("Package: %s\nVersion: %s\nArchitecture: all\nMaintainer: m\nDescription: d\n%s\n", name, version, fields)
}

// failing is a package with a script that says why it fails, and then something else.
func failing(t *testing.T, name, version, fields, script string) []byte {
	t.Helper()
	return installtest.DebNamed(t, name, version, map[string]string{
		"DEBIAN/control": control(name, version, fields), "DEBIAN/" + script: "#!/bin/sh\necho no licence\necho giving up\nexit 1\n",
	})
}

// requireInOrder requires that no package is unfinished, and that all dependencies are met.
func (b box) requireInOrder(t *testing.T) {
	t.Helper()
	audit, err := exec.Command("dpkg", append(b.DpkgArgs(), "--audit")...).CombinedOutput()
	require.NoError(t, err)
	require.NotContains(t, string(audit), "configure")
	require.NotRegexp(t, "half-|unpacked", b.Packages(t))
	b.apt(t, "apt-get", "check")
}

// siblingsBox is a machine with version 1 of some packages, whose source has only version 2, in which a script of web
// fails. relations has the fields of each package; SAME stands for its version.
func siblingsBox(t *testing.T, relations map[string]string, script string) (box, []byte) {
	t.Helper()
	b := newBox(t)
	b.NeedApt(t)
	installtest.UseApt(t)
	approved := map[string]string{}
	for _, version := range []string{"1", "2"} {
		require.NoError(t, os.RemoveAll(b.Path("pool")))
		for name, fields := range relations {
			fields = strings.ReplaceAll(fields, "SAME", version)
			deb := installtest.DebNamed(t, name, version, map[string]string{"DEBIAN/control": control(name, version, fields)})
			if name == "web" && version == "2" {
				deb = failing(t, name, version, fields, script)
			}
			b.Offer(t, name, version, deb)
			approved[name] = version
		}
		if version == "1" {
			b.Dpkg(t, "--install", "--recursive", b.Path("pool"))
		}
	}
	return b, installtest.PatchSet(t, approved)
}

func TestFailedPackageTakesItsSiblingsAlong(t *testing.T) {
	chain := map[string]string{
		"web": "Depends: bin (= SAME), other", "bin": "Depends: data (= SAME)", "data": "", "utils": "Depends: data (= SAME)", "other": "",
	}
	const chainUndone = "bin 1 installed\ndata 1 installed\nother 2 installed\nutils 1 installed\nweb 1 installed"
	for name, c := range map[string]struct {
		relations    map[string]string
		script, want string
	}{
		"after unpacking":  {chain, "postinst", chainUndone},
		"before unpacking": {chain, "preinst", chainUndone},
		"whole set, because apt names no package": {
			map[string]string{"web": "Depends: abi-SAME", "lib": "Provides: abi-SAME", "other": ""},
			"postinst",
			"lib 1 installed\nother 1 installed\nweb 1 installed",
		},
	} {
		t.Run(name, func(t *testing.T) {
			b, set := siblingsBox(t, c.relations, c.script)
			err := b.Install(t, enginetest.RecordFor(api.InstallPatches, "2", set), set)
			require.ErrorContains(t, err, "web: no licence; giving up")
			require.Equal(t, c.want, b.Packages(t), err)
			b.requireInOrder(t)
			require.Equal(t, "web", listNames(b.result(t).Failed))
		})
	}
}

func TestSiblingThatCannotReturnIsNamed(t *testing.T) {
	b, set := siblingsBox(t, map[string]string{"web": "Depends: data (= SAME)", "data": "Installed-Size: 2000000000", "other": ""}, "postinst")
	err := b.Install(t, enginetest.RecordFor(api.InstallPatches, "2", set), set)
	require.ErrorContains(t, err, "could not be restored: web: unmet dependencies: web : Depends: data (= 1) but 2 is to be installed")
	require.Equal(t, "data 2 installed\nother 2 installed\nweb 2 half-configured", b.Packages(t), "undoing the rest would not help")
}

func TestFailureWithoutAChangeBlamesNoPackage(t *testing.T) {
	b := newShopBox(t)
	require.NoError(t, os.MkdirAll(b.Path("etc/apt.conf.d"), 0o700))
	b.Write(t, "etc/apt.conf.d/hook", `DPkg::Pre-Invoke { "false"; };`)
	result, err := b.patch(t, "1", "fragile", "solid")
	require.ErrorContains(t, err, "Pre-Invoke")
	require.Equal(t, allOld, b.Packages(t))
	require.Empty(t, result.Failed)
	require.True(t, result.Unchanged)
}

func TestLaterSetDoesNotBootAKernelWhoseScriptHasFailed(t *testing.T) {
	const kernel = "5.14.2-1.x86_64"
	b := newBootBox(t, reboots+"; echo "+kernel+" >system/proc/sys/kernel/osrelease")
	b.Write(t, "system/proc/sys/kernel/osrelease", "5.14.1-1.x86_64")
	b.Write(t, "system/boot/vmlinuz-5.14.1-1.x86_64", "")
	b.Write(t, "system/boot/vmlinuz-"+kernel, "")
	scripts := b.Engine(t).Store.Path(api.PatchesArtifact, fileScripts)
	require.NoError(t, os.MkdirAll(filepath.Dir(scripts), 0o700))
	require.NoError(t, durable.WriteJSON(scripts, []api.PackageChange{{Name: "kernel-core", Arch: "x86_64", Version: "5.14.2-1"}}))
	_, count, err := b.patchDay(t, "2026.2")
	require.NoError(t, err)
	require.Zero(t, count)

	require.NoError(t, os.Remove(scripts))
	_, count, err = b.patchDay(t, "2026.3")
	require.NoError(t, err)
	require.Equal(t, 1, count)
}
