//go:build linux

package patching

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// playReboot "boots" the newest kernel, as a boot loader does by default.
const playReboot = `#!/bin/sh
rm -f /boot/vmlinuz-*
for release in $(rpm --query --queryformat '%{VERSION}-%{RELEASE}.%{ARCH}\n' kernel-core | sort); do
  touch /boot/vmlinuz-$release
  echo $release > /root/osrelease
done
cat /root/osrelease >> /root/boots
kill $(cat /run/agent.pid)
`

// kernelMachine returns a machine with dnf or zypper that lacks version 2.0 of its kernel, which is packaged as
// Red Hat does, and of shop, tool and further packages.
func kernelMachine(t *testing.T, manager, system string, further ...string) (*harness.PrivateRoot, *harness.RPMSource) {
	t.Helper()
	harness.NeedPrivateRoots(t)
	tier.Programs(t, manager)
	s := harness.NewRPMSource(t)
	r := harness.NewPrivateSystem(harness.SharedNode(t), nil, cmp.Or(system, "/"), fmt.Sprint(manager, setsMade.Add(1)),
		"--swarm-listen", "127.0.0.1:0", "--allow-reboot", "--reboot-command", "/root/reboot", "--boot-id-file", "/root/boots")
	const beside = "Provides: installonlypkg(kernel), multiversion(kernel)\n"
	s.Preamble = map[string]string{
		"kernel-core":    beside + "Provides: kernel-uname-r\n",
		"kernel-modules": beside + "Requires: kernel-core = %{version}\n",
	}
	sizes := map[string]int{"kernel-core": 1, "kernel-modules": 1, "shop": 1, "tool": 1}
	for _, name := range further {
		sizes[name] = 1
	}
	s.Publish("1.0", sizes)
	s.Preamble["shop"] = "Requires: added\n"
	sizes["added"] = 1
	s.Publish("2.0", sizes)
	s.Use(r)
	r.Allow(s.Host)
	names := append([]string{"kernel-modules", "shop", "tool"}, further...)
	if manager == "dnf" {
		r.Must(harness.WithDnf + "; dnf -qy install " + strings.Join(names, "-1.0 ") + "-1.0")
	} else {
		r.Write("/etc/zypp/zypp.conf", "[main]\nmultiversion = provides:multiversion(kernel)\n", 0o644)
		r.Must(harness.WithZypper + "; zypper -n --gpg-auto-import-keys refresh && zypper -n install " + strings.Join(names, "=1.0 ") + "=1.0")
	}
	r.Write("/root/reboot", playReboot, 0o755)
	r.Must("touch /root/osrelease && mount --bind /root/osrelease /proc/sys/kernel/osrelease && /root/reboot")
	r.Scan()
	return r, s
}

// boots returns the versions of the kernels that a kernelMachine has booted.
func boots(r *harness.PrivateRoot) []string {
	return strings.Fields(strings.ReplaceAll(r.Read("/root/boots"), "-1.noarch", ""))
}

// TestKernelReturnsWithRPM rolls back by command, on a machine whose repository has dropped old versions.
func TestKernelReturnsWithRPM(t *testing.T) {
	t.Parallel()
	for _, manager := range []string{"dnf", "zypper"} {
		onEachSystem(t, manager, func(t *testing.T, system, set string) {
			t.Helper()
			r, s := kernelMachine(t, manager, system)
			s.Sh("rm www/kernel-*-1.0-* www/tool-1.0-*")
			s.Index()
			preview := r.Approve(set, "--to", "agent:"+r.Agent, "--reboot", "always")
			require.Contains(t, preview, "a rollback cannot undo the change of added 2.0-1: it is added")
			require.Contains(t, preview, "a rollback cannot undo the change of tool 1.0-1: the repositories no longer have")
			require.Equal(t, 2, strings.Count(preview, "a rollback cannot undo"), preview)
			r.Succeeds("patches", set)

			back := r.RollBack("patches")
			r.WantState("failed", back)
			require.Contains(t, back.Failure.Message, "could not be restored: tool 1.0-1;")
			require.Equal(t, "added-2.0 kernel-core-1.0 kernel-modules-1.0 shop-1.0 tool-2.0", rpms(r))

			r.Must("rpm --erase tool")
			rollBackPatches(r)
			require.Equal(t, []string{"1.0", "2.0", "1.0"}, boots(r))
		})
	}
}

// TestKernelReturnsAfterAFailedCheck also has a kernel that must stay, because a package needs it by now.
func TestKernelReturnsAfterAFailedCheck(t *testing.T) {
	tier.Release(t, "repeats TestKernelReturnsWithRPM with a health check")
	t.Parallel()
	for _, manager := range []string{"dnf", "zypper"} {
		onEachSystem(t, manager, func(t *testing.T, system, set string) {
			t.Helper()
			r, s := kernelMachine(t, manager, system)
			r.Approve(set, "--to", "agent:"+r.Agent, "--reboot", "always", "--check", "command:test -e /root/well", "--check-within", "1s")
			r.WantState("rolled_back", r.RollOut("patches", set))
			require.Equal(t, "added-2.0 kernel-core-1.0 kernel-modules-1.0 shop-1.0 tool-1.0", rpms(r))
			require.Equal(t, []string{"1.0", "2.0", "1.0"}, boots(r))

			r.Must("touch /root/well")
			r.Succeeds("patches", set)
			s.Preamble["driver"] = "Requires: kernel-core = 2.0\n"
			s.BuildFile("driver", "1.0", nil)
			r.Write("/root/driver.rpm", string(harness.Must(os.ReadFile(s.Dir+"/www"+s.RPM("driver", "1.0")))), 0o644)
			r.Must("rpm --install /root/driver.rpm")
			back := r.RollBack("patches")
			r.WantState("failed", back)
			require.Contains(t, back.Log.Stdout, "is needed by (installed) driver")
			require.Contains(t, rpms(r), "kernel-core-2.0 kernel-modules-1.0 kernel-modules-2.0 shop-1.0")
			require.Equal(t, []string{"1.0", "2.0", "1.0", "2.0"}, boots(r))
		})
	}
}

// loaderStaysWithRPM is a row of the table in harm_test.go.
func loaderStaysWithRPM(t *testing.T) {
	t.Helper()
	for _, manager := range []string{"dnf", "zypper"} {
		onEachSystem(t, manager, func(t *testing.T, system, set string) {
			t.Helper()
			if manager == "zypper" {
				tier.Release(t, "repeats the test with zypper")
			}
			r, _ := kernelMachine(t, manager, system, "shim-x64", "grub2-common")
			preview := r.Approve(set, "--to", "agent:"+r.Agent, "--reboot", "always", "--check", "command:false", "--check-within", "1s")
			require.Contains(t, preview, "shim-x64 1.0-1: after a reboot the firmware may refuse the previous boot loader")
			command := r.RollOut("patches", set)
			r.WantState("rolled_back", command)
			require.Regexp(t, "the firmware may refuse the previous boot loader: .*shim-x64 2.0-1", command.Log.Stdout)
			require.Equal(t, "added-2.0 grub2-common-2.0 kernel-core-1.0 kernel-modules-1.0 shim-x64-2.0 shop-1.0 tool-1.0", rpms(r))
		})
	}
}
