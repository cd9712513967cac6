//go:build linux

package install

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// failing makes an install fail its health check.
var failing = []string{"--type", "deb", "--check", "command:false", "--check-within", "2s"}

// TestPackageGoesBackToWhatOthersInstalled fails an upgrade of a package that
// something else has upgraded since RedFlag installed it.
func TestPackageGoesBackToWhatOthersInstalled(t *testing.T) {
	t.Parallel()
	r := harness.NewPrivateRoot(t)
	r.Publish(r.Pack(harness.Deb{Name: "moved", Version: "1.0"}), "moved", "1.0", "--type", "deb")
	r.WantState("succeeded", r.RollOut("moved", "1.0"))
	r.InstallByHand(r.Pack(harness.Deb{Name: "moved", Version: "1.5"}))
	r.Publish(r.Pack(harness.Deb{Name: "moved", Version: "2.0"}), "moved", "2.0", failing...)
	r.WantState("rolled_back", r.RollOut("moved", "2.0"))
	require.Equal(t, "1.5 install ok installed", r.Dpkg("moved"))
}

// TestPackageThatLeavesOldCodeRunning has a package that asks for a reboot.
func TestPackageThatLeavesOldCodeRunning(t *testing.T) {
	t.Parallel()
	r := harness.NewPrivateRoot(t)
	r.Publish(r.Pack(harness.Deb{Name: "driver", Version: "1.0", Postinst: "touch /run/reboot-required /var/run/reboot-required"}), "driver", "1.0", "--type", "deb")
	watched := r.Run("rollout", "create", "driver", "--version", "1.0", "--to", "agent:"+r.Agent, "--watch")
	require.Regexp(t, `\nold code is still running on `+r.Agent+`; [^\n]*$`, watched)
}

// TestRemovedPackageKeepsItsData fails an install over a package that an administrator
// removed, but for its configuration and data.
func TestRemovedPackageKeepsItsData(t *testing.T) {
	t.Parallel()
	r := harness.NewPrivateRoot(t)
	d := harness.Deb{Name: "shop", Version: "1.0", Conffile: "port=1", Postinst: "mkdir -p /var/lib/shop", Postrm: "test \"$1\" != purge || rm -r /var/lib/shop"}
	r.InstallByHand(r.Pack(d))
	r.Write("/etc/shop.conf", "port=9999 # mine", 0o644)
	r.Write("/var/lib/shop/db", "customers", 0o600)
	r.Must("dpkg --remove shop")
	d.Version = "2.0"
	r.Publish(r.Pack(d), "shop", "2.0", failing...)
	r.WantState("rolled_back", r.RollOut("shop", "2.0"))
	require.Equal(t, "1.0 deinstall ok config-files", r.Dpkg("shop"))
	require.Equal(t, "port=9999 # mine", r.Read("/etc/shop.conf"))
	require.Equal(t, "customers", r.Read("/var/lib/shop/db"))
}

// TestPackageScriptThatHangs leaves a package manager that works.
func TestPackageScriptThatHangs(t *testing.T) {
	t.Parallel()
	r := harness.NewPrivateRoot(t)
	r.Publish(r.Pack(harness.Deb{Name: "hangs", Version: "1.0", Prerm: "sleep 1000"}), "hangs", "1.0", "--type", "deb")
	r.WantState("succeeded", r.RollOut("hangs", "1.0"))
	r.Publish(r.Pack(harness.Deb{Name: "hangs", Version: "2.0", Prerm: "exit 0"}), "hangs", "2.0", "--type", "deb", "--step-timeout", "2s")
	r.WantState("succeeded", r.RollOut("hangs", "2.0"))
	require.Equal(t, "2.0 install ok installed", r.Dpkg("hangs"))
	require.Empty(t, r.Must("dpkg --audit"))
}

// TestPackageThatCallsDpkg fails once, whatever its script prints about locks.
func TestPackageThatCallsDpkg(t *testing.T) {
	t.Parallel()
	r := harness.NewPrivateRoot(t)
	r.InstallByHand(r.Pack(harness.Deb{Name: "other", Version: "1.0"})) // leaves /root/by-hand.deb
	r.Publish(r.Pack(harness.Deb{Name: "nests", Version: "1.0", Postinst: "echo x >> /root/calls; set -e; dpkg -i /root/by-hand.deb"}), "nests", "1.0", "--type", "deb")
	got := r.RollOut("nests", "1.0")
	require.Equal(t, "rolled_back", got.State)
	require.Equal(t, "x\n", r.Read("/root/calls"))
	require.Equal(t, "none", r.Dpkg("nests"))
}

// TestPackageThatRestartsTheAgent installs a package whose script stops the agent and
// waits for its end, as systemctl restart does.
func TestPackageThatRestartsTheAgent(t *testing.T) {
	t.Parallel()
	r := harness.NewPrivateRoot(t)
	const restart = "echo x >> /root/calls; p=$(cat /run/agent.pid); kill $p; while kill -0 $p 2>/dev/null; do sleep 0.1; done"
	r.Publish(r.Pack(harness.Deb{Name: "restarts", Version: "1.0", Postinst: restart}), "restarts", "1.0", "--type", "deb")
	r.WantState("succeeded", r.RollOut("restarts", "1.0"))
	require.Equal(t, "1.0 install ok installed", r.Dpkg("restarts"))
	require.Equal(t, "x\n", r.Read("/root/calls"), "it ran once")
}

// TestPackageThatKillsRedFlag installs a package whose script ends every process that
// runs the binary, the one that watches over dpkg included.
func TestPackageThatKillsRedFlag(t *testing.T) {
	t.Parallel()
	r := harness.NewPrivateRoot(t)
	const kill = "echo x >> /root/calls; for e in /proc/[0-9]*/exe; do case $(readlink $e) in */redflag) p=${e#/proc/}; kill -9 ${p%/exe};; esac; done; sleep 1"
	r.Publish(r.Pack(harness.Deb{Name: "kills", Version: "1.0", Postinst: kill}), "kills", "1.0", "--type", "deb")
	r.WantState("succeeded", r.RollOut("kills", "1.0"))
	require.Equal(t, "1.0 install ok installed", r.Dpkg("kills"))
	require.Equal(t, "x\n", r.Read("/root/calls"), "it ran once")
}

// TestPackageRemovedByHandIsRepaired rolls the installed version out again.
func TestPackageRemovedByHandIsRepaired(t *testing.T) {
	t.Parallel()
	r := harness.NewPrivateRoot(t)
	r.Publish(r.Pack(harness.Deb{Name: "gone", Version: "1.0"}), "gone", "1.0", "--type", "deb")
	r.WantState("succeeded", r.RollOut("gone", "1.0"))
	for _, damage := range []string{"dpkg --purge gone", "rm /usr/share/gone/version"} {
		r.Must(damage)
		r.WantState("succeeded", r.RollOut("gone", "1.0"))
		require.Equal(t, "1.0 install ok installed", r.Dpkg("gone"))
		require.Equal(t, "1.0", r.Read("/usr/share/gone/version"), damage)
	}
}
