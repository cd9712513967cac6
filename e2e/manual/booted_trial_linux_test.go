package manual

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// trials is a fleet whose canary has GRUB as Debian sets it up. The other machine must never change, so a container will do.
type trials struct {
	*fleet
	canary        bootedMachine
	source, other *machine

	kernel               string // the folder from which board.sh makes the new one
	version              int    // of the newest package "board"
	oldKernel, newKernel string
	before               string // the output of bootState and packageState
}

const (
	bootState    = "ls -A /boot/grub /etc/systemd/system; sha256sum /etc/default/grub /etc/default/grub.d/* /boot/grub/grubenv"
	packageState = "ls -i /boot; sha256sum /boot/grub/grub.cfg; dpkg --audit; dpkg --get-selections | grep -v deinstall | sha256sum; dpkg-query --show board"
)

// debiansMenu replaces the disk's own menu for GRUB with the usual one, which allows a trial boot.
const debiansMenu = "sed -i /DISABLE/d /etc/default/grub.d/serial.cfg; grub-editenv - create; update-grub"

// triesKernels sends bad updates to one canary, and then a good one. Each part also runs alone.
func triesKernels(r *reader) {
	canary := r.bootedMachine("till-1")
	canary.run("rm /etc/apt/apt.conf.d/*needrestart /etc/dpkg/dpkg.cfg.d/needrestart") // too slow for so many installs
	canary.run("systemctl stop unattended-upgrades; systemctl mask --no-reload apparmor unattended-upgrades")
	f := newTrials(r, canary, bootedImage)
	f.requireSafetyNets()
	whole := r.t
	part := func(name string, steps func()) {
		passed := whole.Run(name, func(t *testing.T) {
			r.t = t
			defer func() { r.t = whole }()
			f.canary.awaitBoot()
			steps()
		})
		require.True(whole, passed, "the other parts need the canary as it was")
	}
	fellBack := "the kernel " + f.newKernel + " has failed its trial boot"
	fails := func(fault, console, cause string) func() {
		return func() {
			boots := f.canary.vm.Boots()
			f.send(fault, "")
			f.requireRolledBack(cause)
			f.canary.vm.AwaitConsole(console)
			require.Equal(r.t, boots+2, f.canary.vm.Boots(), "one restart for the update, and one to return")
		}
	}
	part("panic", fails("panic", "Kernel panic", fellBack))
	part("no network driver", fails("no-driver", "Loading Linux "+f.newKernel, "has not reached a node"))
	part("broken network configuration", fails("network", "Loading Linux "+f.oldKernel, "has not reached a node"))
	part("no root", fails("no-root", "Gave up waiting for root file system", fellBack))
	part("damaged image", fails("damaged", "you need to load the kernel first", fellBack))
	part("emergency mode", fails("emergency", "emergency mode", fellBack))
	part("power cuts before the confirmation", func() {
		f.canary.write("/root/check", "test $(uname -r) = "+f.oldKernel+" || ! echo The check waits. >/dev/console")
		f.send("none", "--check 'command:sh /root/check' --check-within 20m")
		f.canary.vm.AwaitConsole("The check waits.")
		f.canary.cyclePower()
		f.canary.vm.AwaitConsole("Loading Linux " + f.oldKernel)
		f.canary.vm.AwaitConsole("Loading Linux " + f.newKernel)
		f.canary.cyclePower() // as after a hang
		f.requireRolledBack(fellBack)
	})
	part("good kernel with a power cut during its install", f.keepsAGoodKernel)
}

func newTrials(r *reader, canary bootedMachine, image string) *trials {
	r.needs("apt-ftparchive", "gpg", "busybox")
	kernel := filepath.Join(image, "kernel")
	f := &trials{source: r.bareMachine("deb", kernel), canary: canary, other: r.bareMachine("till-2"), kernel: kernel, version: 1}
	f.source.fetch(".", "testdata/distribution.sh", "testdata/board.sh")
	f.source.run("sh board.sh 1; busybox httpd -h www")
	f.canary.run(debiansMenu)
	f.canary.installFromSource("board")
	f.other.installFromSource("board")
	f.fleet = enrolledFleet(r, r.bareMachine("eu1"), f.canary.machine, f.other)
	f.you.run("redflag agents label till-1 ring=canary")
	f.scan(f.source)
	f.oldKernel = f.canary.kernel()
	f.newKernel = f.source.run("ls " + f.kernel + "/files/usr/lib/modules")
	f.before = f.canary.run(bootState + "; " + packageState)
	return f
}

// send rolls out an update with a fault of board.sh. Only the canary's result stands between it and the other machine.
func (f *trials) send(fault, flags string) {
	f.version++
	f.source.run(fmt.Sprintf("sh board.sh %d %s %s", f.version, fault, f.kernel))
	for _, till := range f.tills {
		till.run("apt-get -qq update")
	}
	f.canary.vm.SkipConsole()
	f.you.run("redflag rollout create --kind scan --to all --watch")
	f.you.run(fmt.Sprintf("redflag patches approve %d --reboot always --step-timeout 1m --keep-unused --rehearse-within 0 %s", f.version, flags))
	soak := "1s"
	if fault == "good" { // a container cannot follow
		soak = "1h"
	}
	f.rollout = rolloutIn(f.you.run(fmt.Sprintf("redflag rollout create %d --to all --wave label:ring=canary --soak %s", f.version, soak)))
}

func (f *trials) requireRolledBack(cause string) {
	t := f.you.t
	f.awaitRollout("halted")
	report := f.you.run("redflag commands --failed --json --rollout " + f.rollout)
	require.Contains(t, report, `"rolled_back"`)
	require.Contains(t, report, cause)
	f.canary.awaitBoot()
	require.Equal(t, f.oldKernel, f.canary.kernel())
	require.Equal(t, f.before, f.canary.run(bootState+"; "+packageState))
	require.Equal(t, "1", f.other.version("board"))
	f.you.run("redflag rollout abort " + f.rollout)
}

// keepsAGoodKernel cuts the power when GRUB's menu already begins with the untried kernel. In the end an operator rolls back.
func (f *trials) keepsAGoodKernel() {
	t := f.you.t
	found := f.canary.run(bootState)
	f.canary.run("touch /run/wait-for-power-cut")
	f.send("good", "")
	f.canary.vm.AwaitConsole("The menu has the new kernel.")
	f.canary.cyclePower()
	f.canary.vm.AwaitConsole("Loading Linux " + f.oldKernel)
	f.canary.vm.AwaitConsole("Loading Linux " + f.newKernel)
	f.awaitRunning("the soak of")
	f.canary.awaitBoot()
	require.Equal(t, found, f.canary.run(bootState))
	require.NotContains(t, f.canary.run("systemctl list-units --type timer"), "redflag-trial")
	for range 2 {
		f.canary.run("systemd-run --on-active 1 --timer-property AccuracySec=1 systemctl reboot")
		f.canary.vm.AwaitConsole("Loading Linux")
		f.canary.awaitBoot()
		require.Equal(t, f.newKernel, f.canary.kernel())
		require.NotRegexp(t, "redflag|panic", f.canary.run("cat /proc/cmdline"))
	}

	f.rollout = rolloutIn(f.you.run("redflag rollout rollback " + f.rollout)) // --watch does not wait for an agent that is still starting
	require.Contains(t, f.awaitRollout("(?m)^(done|halted)"), "1 succeeded")
	f.canary.awaitBoot()
	require.Equal(t, f.oldKernel, f.canary.kernel())
	require.Equal(t, f.before, f.canary.run(bootState+"; "+packageState))
}
