//go:build linux

package patching

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// These rows of the table in harm_test.go are harms of the package manager and the boot, which need no systemd.

func initramfsIsNotBuilt(t *testing.T) {
	t.Helper()
	r, s := kernelMachine(t, "dnf", "")
	r.Write("/boot/initramfs-1.0-1.noarch.img", "works", 0o600)
	s.Preamble["kernel-core"] += "Provides: /bin/sh\n%posttrans\ntouch /boot/vmlinuz-3.0-1.noarch\necho 'dracut: No space left on device'; exit 1\n"
	s.Publish("3.0", map[string]int{"kernel-core": 1, "kernel-modules": 1})
	r.Must("dnf -qy makecache --refresh")
	r.Scan()
	set := newSet()
	r.Approve(set, "--to", "agent:"+r.Agent, "--reboot", "always", "--rehearse-within", "0s")
	got := r.RollOut("patches", set)
	r.WantState("rolled_back", got)
	require.Contains(t, got.Failure.Message, "No space left on device")
	require.Equal(t, []string{"1.0"}, boots(r))
	require.Equal(t, "added-2.0 kernel-core-1.0 kernel-modules-1.0 shop-1.0 tool-1.0", rpms(r))
	require.ElementsMatch(t, []string{"kernel-core", "kernel-modules"}, namesOf(got.Log.Patches.Failed), "the other updates go on")
}

// serviceDiesWithRPM plays systemd, whose shop.service works only with version 1.0 of its package.
func serviceDiesWithRPM(t *testing.T) {
	t.Helper()
	tier.Release(t, "repeats a repair with dnf and zypper")
	for _, manager := range []string{"dnf", "zypper"} {
		t.Run(manager, func(t *testing.T) {
			t.Parallel()
			r, _ := kernelMachine(t, manager, "")
			r.Write("/usr/local/bin/systemctl", `#!/bin/sh
test -e /usr/share/shop/data-1.0 && state=active || state=failed
printf 'Id=shop.service\nWantedBy=multi-user.target\nActiveState=%s\n' $state
`, 0o755)
			r.Must("mkdir -p /run/systemd/system")
			set := newSet()
			r.Approve(set, "--to", "agent:"+r.Agent, "--check", "services", "--check-within", "1s", "--reboot", "always", "--rehearse-within", "0s")
			got := r.RollOut("patches", set)
			r.WantState("rolled_back", got)
			require.Regexp(t, "(?s)shop.service;.* the machine has undone the set, and that has helped", got.Failure.Message)
			require.Equal(t, []string{"1.0", "2.0", "1.0"}, boots(r))
		})
	}
}

// aptMachine returns a machine that has version 1.0 of packages, and whose source has only their updates.
func aptMachine(t *testing.T, old, updated []harness.Deb) *harness.PrivateRoot {
	t.Helper()
	r := harness.NewPrivateRoot(t)
	s := harness.NewPatchSource(t, r)
	s.Release("1.0", old...)
	s.Use(r)
	var names []string
	for _, d := range old {
		names = append(names, d.Name)
	}
	r.Must("apt-get -q update && apt-get -qy install " + strings.Join(names, " "))
	s.Sh("rm www/pool/*")
	s.Release("2.0", updated...)
	r.Must("apt-get -q update")
	r.Scan()
	return r
}

func packageWithSiblingFails(t *testing.T) {
	t.Helper()
	client, other := harness.Deb{Name: "ssh-client"}, harness.Deb{Name: "unrelated"}
	r := aptMachine(t,
		[]harness.Deb{{Name: "ssh-server", Depends: "ssh-client (= 1.0)"}, client, other},
		[]harness.Deb{{Name: "ssh-server", Depends: "ssh-client (= 2.0)", Postinst: "echo Bad configuration option; exit 1"}, client, other})
	set := newSet()
	r.Approve(set, "--to", "agent:"+r.Agent, "--rehearse-within", "0s")
	got := r.RollOut("patches", set)
	r.WantState("failed", got)
	require.Contains(t, got.Failure.Message, "Bad configuration option")
	require.Equal(t, []string{"1.0", "1.0", "2.0"}, []string{version(r, "ssh-server"), version(r, "ssh-client"), version(r, "unrelated")})
	require.Equal(t, []string{"ssh-server"}, namesOf(got.Log.Patches.Failed))
	require.Empty(t, r.Must("dpkg --audit"), "the package manager still works")
}

func cloneLacksTheDiskOfGRUB(t *testing.T) {
	t.Helper()
	r := aptMachine(t,
		[]harness.Deb{{Name: "grub-pc"}, {Name: "beside-grub"}},
		[]harness.Deb{{Name: "grub-pc", Postinst: "test -e /dev/disk/by-id/original"}, {Name: "beside-grub"}})
	r.Must("rm -f /.dockerenv /run/.containerenv; mkdir -p /boot/grub/i386-pc /var/cache/debconf; touch /boot/grub/i386-pc/core.img")
	r.Write("/var/cache/debconf/config.dat", "Name: grub-pc/install_devices\nValue: /dev/disk/by-id/original\n", 0o644)
	set := newSet()
	require.Contains(t, r.Approve(set, "--to", "agent:"+r.Agent), "/dev/disk/by-id/original does not exist")
	r.WantState("kept_back", r.RollOut("patches", set))
	require.Equal(t, []string{"1.0", "2.0"}, []string{version(r, "grub-pc"), version(r, "beside-grub")})
}
