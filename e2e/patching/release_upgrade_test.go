//go:build linux

package patching

import (
	"encoding/json"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// newBookworm returns a small Debian 12 with a node of its own.
func newBookworm(t *testing.T) (*harness.PrivateRoot, harness.SmallDebian) {
	t.Helper()
	harness.NeedPrivateRoots(t)
	m := harness.NewMesh(t)
	m.Found()
	r := harness.NewPrivateRootOf(m)
	debian := harness.NewSmallDebian(r, harness.Must(net.Listen("tcp", "127.0.0.1:0")), 1000)
	debian.Install(r, harness.OneLine)
	debian.Sh("mkdir -p www/vendor/dists; cp -r www/dists/bookworm www/vendor/dists")
	return r, debian
}

// unready is a reason against a release upgrade. cause and repair are scripts of the machine's administrator.
type unready struct{ reason, cause, repair string }

var lateVendor = unready{
	reason: "vendor.* does not offer trixie",
	cause:  "sed 's, bookworm,/vendor&,' /etc/apt/sources.list >/etc/apt/sources.list.d/vendor.list; apt-get -q update",
	repair: "rm /etc/apt/sources.list.d/vendor.list",
}

// byEdit returns a cause that is a script of sed for a file.
func byEdit(reason, file, script string) unready {
	return unready{reason: reason, cause: "sed -i.before '" + script + "' " + file, repair: "cp " + file + ".before " + file}
}

// byPackage returns a cause that is an entry in dpkg's database.
func byPackage(reason, name, arch, state string) unready {
	return byEdit(reason, "/var/lib/dpkg/status",
		`1i Package: `+name+`\nStatus: install ok `+state+`\nArchitecture: `+arch+`\nVersion: 1\nMaintainer: nobody\nDescription: a test\n`)
}

func legacyKey() unready {
	u := byEdit("would refuse .* its key is only in /etc/apt/trusted.gpg", "/etc/apt/sources.list", `s/\[.*\] //`)
	u.cause += "; apt-key add /etc/apt/test.gpg"
	u.repair += "; rm /etc/apt/trusted.gpg"
	return u
}

func lostGRUBDisk() unready {
	u := byPackage("GRUB's disk /dev/gone", "grub-pc", "all", "installed")
	u.cause += `
install -D /dev/null /boot/grub/i386-pc/core.img
printf 'Name: grub-pc/install_devices\nValue: /dev/gone\n' >/var/cache/debconf/config.dat`
	u.repair += "; rm -r /boot/grub"
	return u
}

// TestReleaseUpgradeNeedsAReadyMachine breaks a machine after the approval, in one way after another. Once it is
// repaired, the same set upgrades it.
func TestReleaseUpgradeNeedsAReadyMachine(t *testing.T) {
	t.Parallel()
	r, debian := newBookworm(t)
	r.Scan()
	unrehearsed := r.AptState()
	preview := r.Approve("13", "--release", "trixie", "--reboot", "never")
	require.Regexp(t, "would remove.*libshop1", preview)
	require.Regexp(t, "edited configuration files that have new versions: /etc/shop.conf", preview)
	require.Contains(t, preview, "no rollback")
	require.Equal(t, unrehearsed, r.AptState())

	refuses := func(reason string) {
		before := r.AptState()
		made := r.Finish("rollout", "create", "patches", "--version", "13", "--to", "agent:"+r.Agent, "--no-retry")
		got := r.CommandOf(made, r.Agent)
		require.Equal(t, "failed", got.State, reason)
		require.Regexp(t, reason, got.Failure.Message)
		// The machine still lacks the set, so a catch-up follows at once. After the repair, that would upgrade the machine.
		r.Eventually("the catch-up is refused too", func() bool {
			out, _, err := r.Try("commands", made.ID+".1:"+r.Agent, "--json")
			return err == nil && json.Unmarshal([]byte(out), &got) == nil && got.State == "failed"
		})
		require.Equal(t, before, r.AptState(), reason)
	}
	r.ResizeDisk("2g")
	refuses("free space for /usr")
	r.ResizeDisk("4g")
	for _, u := range []unready{
		{"free space for /boot", "mount -t tmpfs -o size=40m none /boot; truncate -s 30M /boot/initrd.img-6.1.0-test", "umount /boot"},
		{"shop is held", "apt-mark hold shop", "apt-mark unhold shop"},
		byPackage("half-way", "scanner", "all", "half-configured"),
		byPackage("architecture i386", "dpkg", "i386", "installed"),
		lostGRUBDisk(),
		legacyKey(),
		lateVendor,
	} {
		r.Must("set -e; " + u.cause)
		refuses(u.reason)
		r.Must("set -e; " + u.repair)
	}
	r.Succeeds("patches", "13")
	debian.RequireUpgraded(r, harness.OneLine)

	debian.Release("13.1", harness.Deb{Name: "receipts"})
	debian.Sh("touch www/dists/trixie/InRelease") // the source dates its files back, and the machine asks by the date in its index
	r.Run("rollout", "create", "--kind", "scan", "--to", "all", "--urgent", "--no-retry", "--watch")
	debian.Approve("13.1", "--reboot", "never", "--rehearse-within", "0s")
	r.Succeeds("patches", "13.1")
	require.Equal(t, "13.1 install ok installed", r.Dpkg("receipts"), "after the next patch day")
}

func TestReleaseUpgradeIsNotApprovedWithoutAReadyMachine(t *testing.T) {
	t.Parallel()
	r, _ := newBookworm(t)
	for _, u := range []unready{
		lateVendor,
		byEdit("one release at a time", "/usr/lib/os-release", "s/12/11/; s/bookworm/bullseye/"),
		byEdit("do-release-upgrade", "/usr/lib/os-release", "s/debian/ubuntu/; s/12/24.04/; s/bookworm/noble/"),
	} {
		r.Must("set -e; " + u.cause)
		r.Scan()
		before := r.AptState()
		_, output, err := r.Try("patches", "approve", "13", "--release", "trixie", "--yes")
		require.Error(t, err, output)
		require.Regexp(t, u.reason, output)
		require.Equal(t, before, r.AptState(), u.reason)
		r.Must(u.repair)
	}
}
