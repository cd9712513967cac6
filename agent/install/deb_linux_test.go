package install_test

import (
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/host/versions"
	"redflag/agent/install/enginetest"
	"redflag/agent/install/installtest"
	"redflag/api"
)

// debBox is a machine with a dpkg of its own.
func debBox(t *testing.T) enginetest.Box {
	t.Helper()
	b := enginetest.New(t)
	b.NeedDpkg(t)
	return b
}

// status is what dpkg has of the package, in its own words.
func status(t *testing.T, b enginetest.Box) string {
	t.Helper()
	out, _ := exec.Command("dpkg-query", "--root="+b.Path("root"), "--show", "--showformat=${Version} ${db:Status-Want} ${db:Status-Status}", "redflag-probe").Output()
	return string(out)
}

// unhealthy is a package whose health check fails.
func unhealthy(version string, deb []byte) versions.Record {
	r := enginetest.RecordFor(api.InstallDeb, version, deb)
	r.Install.Checks, r.Install.CheckWithin = []api.HealthCheck{{Kind: api.CheckCommand, Target: "false"}}, api.Duration(10*time.Millisecond)
	return r
}

// TestDebRollbackRestoresWhatOthersInstalled upgrades a package that came from elsewhere,
// with a configuration that its administrator has changed.
func TestDebRollbackRestoresWhatOthersInstalled(t *testing.T) {
	b := debBox(t)
	conf := func(s string) map[string]string {
		return map[string]string{"DEBIAN/conffiles": "/etc/probe.conf\n", "etc/probe.conf": s}
	}
	first := installtest.DebWith(t, "1.0", conf("port=1"))
	require.NoError(t, b.Install(t, enginetest.RecordFor(api.InstallDeb, "1.0", first), first))
	b.InstallByHand(t, installtest.DebWith(t, "1:1.5", conf("port=1")))
	require.NoError(t, os.WriteFile(b.Path("root/etc/probe.conf"), []byte("port=9"), 0o600))
	require.NoError(t, os.Chmod(b.Path("root/etc/probe.conf"), 0o640))

	next := installtest.DebWith(t, "1:2.0", conf("port=2"))
	enginetest.RequireRolledBack(t, b.Install(t, unhealthy("2.0", next), next))
	require.Equal(t, "1:1.5 install installed", status(t, b))
	require.Equal(t, "port=9", installtest.Read(t, b.Path("root/etc/probe.conf")))
	info, err := os.Stat(b.Path("root/etc/probe.conf"))
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o640), info.Mode())
	require.NoFileExists(t, b.Path("root/etc/probe.conf.dpkg-dist"))

	// The restored package knows that its configuration was changed: the next upgrade
	// must not replace it.
	b.InstallByHand(t, installtest.DebWith(t, "1:1.6", conf("port=3")), "--force-confold")
	require.Equal(t, "port=9", installtest.Read(t, b.Path("root/etc/probe.conf")))
}

// TestDebRollbackKeepsDataFromBefore fails the first install of a package on a machine
// that has its data and its configuration from elsewhere.
func TestDebRollbackKeepsDataFromBefore(t *testing.T) {
	b := debBox(t)
	require.NoError(t, os.MkdirAll(b.Path("root/var/lib/probe"), 0o755))
	require.NoError(t, os.MkdirAll(b.Path("root/etc"), 0o755))
	require.NoError(t, os.WriteFile(b.Path("root/var/lib/probe/db"), []byte("customers"), 0o600))
	require.NoError(t, os.WriteFile(b.Path("root/etc/probe.conf"), []byte("mine"), 0o600))
	next := installtest.DebWith(t, "1.0", map[string]string{
		"DEBIAN/postrm":    "#!/bin/sh\ntest \"$1\" != purge || rm -r \"$DPKG_ROOT/var/lib/probe\"\n",
		"DEBIAN/conffiles": "/etc/probe.conf\n", "etc/probe.conf": "theirs",
	})
	enginetest.RequireRolledBack(t, b.Install(t, unhealthy("1.0", next), next))
	require.Equal(t, "customers", installtest.Read(t, b.Path("root/var/lib/probe/db")))
	require.Equal(t, "mine", installtest.Read(t, b.Path("root/etc/probe.conf")))
	require.Equal(t, "1.0 deinstall config-files", status(t, b))
}

// TestDebKeepsRemovedPackageRemoved rolls back to a package that an administrator had
// removed but for its configuration.
func TestDebKeepsRemovedPackageRemoved(t *testing.T) {
	b := debBox(t)
	files := map[string]string{
		"DEBIAN/postrm":    "#!/bin/sh\ntest \"$1\" != purge || rm -r \"$DPKG_ROOT/var/lib/probe\"\n",
		"DEBIAN/conffiles": "/etc/probe.conf\n", "etc/probe.conf": "theirs",
	}
	b.InstallByHand(t, installtest.DebWith(t, "1.0", files))
	require.NoError(t, os.WriteFile(b.Path("root/etc/probe.conf"), []byte("mine"), 0o600))
	b.Dpkg(t, "--remove", "redflag-probe")
	next := installtest.DebWith(t, "2.0", files)
	enginetest.RequireRolledBack(t, b.Install(t, unhealthy("2.0", next), next))
	require.Equal(t, "1.0 deinstall config-files", status(t, b))
	require.Equal(t, "mine", installtest.Read(t, b.Path("root/etc/probe.conf")))
	require.NoFileExists(t, b.Path("root/usr/share/redflag-probe/version"))
}

func TestDebRefusesToOverruleTheMachine(t *testing.T) {
	b := debBox(t)
	b.InstallByHand(t, installtest.Deb(t, "2.0"))
	older := installtest.Deb(t, "1.0")
	err := b.Install(t, enginetest.RecordFor(api.InstallDeb, "1.0", older), older)
	require.Equal(t, api.ErrorDowngrade, api.ClassOf(err), err)

	held := exec.Command("dpkg", append(b.DpkgArgs(), "--set-selections")...)
	held.Stdin = strings.NewReader("redflag-probe hold\n")
	output, err := held.CombinedOutput()
	require.NoError(t, err, string(output))
	newer := installtest.Deb(t, "3.0")
	err = b.Install(t, enginetest.RecordFor(api.InstallDeb, "3.0", newer), newer)
	require.ErrorContains(t, err, "apt-mark unhold redflag-probe")
	require.Equal(t, "2.0 hold installed", status(t, b))
}

// TestDebWithoutRollback meets a package of which half is missing: it cannot be kept.
func TestDebWithoutRollback(t *testing.T) {
	b := debBox(t)
	b.InstallByHand(t, installtest.Deb(t, "1.0"))
	path := b.Path("root/var/lib/dpkg/status")
	require.NoError(t, os.WriteFile(path, []byte(strings.Replace(installtest.Read(t, path), "ok installed", "reinstreq half-installed", 1)), 0o644))

	next := installtest.Deb(t, "2.0")
	r := enginetest.RecordFor(api.InstallDeb, "2.0", next)
	err := b.Install(t, r, next)
	require.Equal(t, api.ErrorNoPrevious, api.ClassOf(err), err)
	require.ErrorContains(t, err, "--no-rollback")
	require.Contains(t, status(t, b), "half-installed", "nothing was changed")

	r.Install.NoRollback = true
	require.NoError(t, b.Install(t, r, next))
	require.Equal(t, "2.0", b.DpkgVersion(t))
}

// TestDebScriptThatHangs ends the script and lets dpkg go back by itself.
func TestDebScriptThatHangs(t *testing.T) {
	b := debBox(t)
	b.InstallByHand(t, installtest.Deb(t, "1.0"))
	next := installtest.DebWith(t, "2.0", map[string]string{"DEBIAN/postinst": "#!/bin/sh\necho waits >&2\nsleep 1000\n"})
	r := enginetest.RecordFor(api.InstallDeb, "2.0", next)
	r.Install.StepTimeout = api.Duration(time.Second)
	back := enginetest.RequireRolledBack(t, b.Install(t, r, next))
	require.Contains(t, back.Cause.Message, "took too long")
	require.Contains(t, back.Cause.Message, "postinst")
	require.Equal(t, "1.0", b.DpkgVersion(t))
	output, err := exec.Command("dpkg", append(b.DpkgArgs(), "--audit")...).CombinedOutput()
	require.NoError(t, err)
	require.Empty(t, string(output))
}

// Installing a library for a second architecture fails. The library that was already installed stays.
func TestDebOfASecondArchitecture(t *testing.T) {
	b := enginetest.New(t)
	b.NeedDpkg(t)
	library := func(arch, postinst string) []byte {
		return installtest.DebNamed(t, "lib", "1.0", map[string]string{
			"DEBIAN/control":  "Package: lib\nVersion: 1.0\nArchitecture: " + arch + "\nMulti-Arch: same\nMaintainer: nobody <nobody@example.invalid>\nDescription: a probe\n",
			"DEBIAN/postinst": "#!/bin/sh\n" + postinst + "\n",
		})
	}
	b.Dpkg(t, "--add-architecture", "i386")
	b.Offer(t, "lib", "1.0", library(runtime.GOARCH, "exit 0"))
	b.Dpkg(t, "--install", b.Path("pool", "lib_1.0.deb"))
	bad, good := library("i386", "exit 1"), library("i386", "exit 0")
	enginetest.RequireRolledBack(t, b.Install(t, enginetest.RecordFor(api.InstallDeb, "1.0", bad), bad))
	require.Equal(t, "lib 1.0 installed", b.Packages(t))
	r := enginetest.RecordFor(api.InstallDeb, "1.1", good)
	require.NoError(t, b.Install(t, r, good))
	require.NoError(t, b.Engine(t).CheckInstalled(t.Context(), r, hclog.NewNullLogger()))
}
