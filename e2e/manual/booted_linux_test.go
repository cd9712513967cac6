package manual

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/qemutest"
	"redflag/internal/base/telemetry"
)

// bootedImage is the folder that a script of qemutest has filled.
var bootedImage = os.Getenv("REDFLAG_BOOTED")

// TestBooted follows the tutorial, and the setup by hand, with virtual machines, to which things happen.
func TestBooted(t *testing.T) {
	if bootedImage == "" {
		t.Skip("make test-booted runs this test")
	}
	m := newManual(t)
	read := func(path func(*reader)) func(*testing.T) {
		return func(t *testing.T) {
			t.Helper()
			r := newReader(t, m)
			r.patience = qemutest.Patience
			path(r)
		}
	}
	// Each of these keeps one processor busy.
	t.Run("patch day with a held lock and a power cut", func(t *testing.T) {
		t.Parallel()
		read(patchesBootedMachines)(t)
	})
	t.Run("trial boots", func(t *testing.T) {
		t.Parallel()
		read(triesKernels)(t)
	})
	t.Run("failures", func(t *testing.T) {
		t.Parallel()
		t.Run("kernel that does not boot", read(losesTheCanary))
		t.Run("Compose update", read(failsAComposeUpdate))
		t.Run("power cut of the node", read(cutsTheNodesPower))
	})
	for name, path := range map[string]func(*reader){"no storage driver": returnsFromDracut, "encrypted root": staysUpWithAnEncryptedRoot} {
		t.Run("dracut with "+name, func(t *testing.T) {
			t.Parallel()
			read(path)(t)
		})
	}
}

// bootedMachine is a virtual machine with an open root shell. After a restart, awaitBoot opens another.
type bootedMachine struct {
	*machine
	vm *qemutest.Machine
}

func (r *reader) bootedMachine(name string) bootedMachine {
	r.t.Helper()
	return r.bootedFrom(bootedImage, name)
}

// bootedFrom boots the disk in a folder, and types its passphrase if it has one.
func (r *reader) bootedFrom(image, name string) bootedMachine {
	r.t.Helper()
	vm := qemutest.New(r.t, image, name, r.network)
	m := bootedMachine{&machine{system: vm, reader: r, name: name, ip: vm.IP, patience: r.patience}, vm}
	vm.PowerOn()
	if passphrase, err := os.ReadFile(filepath.Join(image, "passphrase")); err == nil {
		vm.Answer("Please enter passphrase", string(passphrase))
	}
	m.awaitBoot()
	r.add(m.machine)
	return m
}

func (m bootedMachine) awaitBoot() {
	m.t.Helper()
	m.vm.AwaitSSH()
	m.logIn()
}

func (m bootedMachine) cyclePower() {
	m.t.Helper()
	m.t.Logf("%s loses its power", m.name)
	m.vm.CutPower()
	m.vm.PowerOn()
}

func (m bootedMachine) kernel() string { return m.run("uname -r") }

// enrolledFleet types the tutorial up to the enrolment. Shorter polls would keep an emulated processor busy.
func enrolledFleet(r *reader, server *machine, tills ...*machine) *fleet {
	f := newFleet(r, server, tills...)
	f.you.run("redflag settings set poll.idle=10s agent.deltas=never")
	f.enrol()
	return f
}

// scannedFleet goes on to the scan, with Debian's real updates.
func scannedFleet(r *reader) (f *fleet, canary, other bootedMachine) {
	r.needs("busybox")
	www := filepath.Join(bootedImage, "www")
	source := r.bareMachine("deb", www)
	source.run("busybox httpd -h " + www)
	canary, other = r.bootedMachine("till-1"), r.bootedMachine("till-2")
	f = enrolledFleet(r, r.bareMachine("eu1"), canary.machine, other.machine)
	f.scan(source)
	return f, canary, other
}

// patchesBootedMachines holds a whole patch day. unattended-upgrades is at work on the canary when its command
// arrives, and the other machine loses its power while dpkg unpacks the kernel.
func patchesBootedMachines(r *reader) {
	f, canary, other := scannedFleet(r)
	oldKernel := canary.kernel()
	f.you.run("redflag settings set agent.deltas=always")
	f.approve()

	canary.write("slow.conf", `Unattended-Upgrade::Package-Whitelist { "sudo"; };
Unattended-Upgrade::Package-Whitelist-Strict "true";
DPkg::Pre-Invoke { "touch /run/upgrading; until test -e /run/go-on; do sleep 2; done"; };`)
	canary.run("apt-get -qq update; systemd-run --setenv APT_CONFIG=$PWD/slow.conf unattended-upgrade")
	canary.await("ls /run/upgrading", ".")
	f.rollOut("20s")
	f.awaitLock()
	canary.run("touch /run/go-on")

	f.awaitRunning("the soak of")
	f.awaitWindow()
	requirePatched(canary, oldKernel)
	rebuilt := f.you.run("redflag logs --agent till-1 --since 2h --grep 'rebuilt from a delta'")
	require.Contains(r.t, rebuilt, "delta_bytes")
	r.t.Logf("packages that till-1 has rebuilt from deltas:\n%s", rebuilt)
	canary.run("grep 'All upgrades installed' /var/log/unattended-upgrades/unattended-upgrades.log")
	requireUnchanged(other)

	f.openWindow()
	other.run("until compgen -G '/boot/vmlinuz-*.dpkg-new'; do sleep 1; done") // these exist only while dpkg unpacks
	other.cyclePower()
	f.awaitSuccess()
	require.NotContains(r.t, f.you.run("redflag logs --agent till-2 --since 2h --grep command"), telemetry.MessageCommandFailed, "it needs no retry")
	requirePatched(other, oldKernel)
	f.reportAndBackUp()
}

// losesTheCanary gives the canary a kernel that cannot find its disk. The disk's own menu for GRUB allows no trial boot.
func losesTheCanary(r *reader) {
	f, canary, other := scannedFleet(r)
	oldKernel := canary.kernel()
	canary.run("sed -i /virtio/d /etc/initramfs-tools/modules")
	f.with("--security", "--only 'linux-image*'")
	require.Contains(r.t, f.through("patches approve", f.you), "no safety net on till-1, till-2: a new kernel gets no trial boot")
	require.Regexp(r.t, "no safety net:? +a new kernel", f.you.run("redflag agents show till-1"))
	f.rollOut("20s")
	f.openWindow()

	canary.vm.AwaitConsole("Gave up waiting for root file system")
	f.awaitRollout("till-1 has been silent")
	f.you.run("redflag settings set rollout.lost_after=1m")
	f.awaitRollout("halted")

	canary.cyclePower()
	canary.vm.ChoosePreviousKernel()
	canary.awaitBoot()
	f.you.await("redflag commands --failed", "till-1 .*boot")
	f.awaitRollout("halted")
	require.Equal(r.t, oldKernel, canary.kernel())
	requireUnchanged(other)
}

// requirePatched asks the machine itself, after its restart.
func requirePatched(m bootedMachine, oldKernel string) {
	m.t.Helper()
	m.awaitBoot()
	require.NotEqual(m.t, oldKernel, m.kernel())
	m.run("systemctl is-system-running --wait || { systemctl --failed; false; }")
	require.Empty(m.t, m.run("dpkg --audit; dpkg --verify libc6 systemd linux-image-$(uname -r)"))
	require.Contains(m.t, m.run("apt-get -qq update; apt-get --simulate dist-upgrade"), "\n0 upgraded, 0 newly installed")
}

// requireUnchanged requires that the last package that the machine has got is RedFlag.
func requireUnchanged(m bootedMachine) {
	m.t.Helper()
	require.Contains(m.t, m.run("grep -E ' (install|upgrade) ' /var/log/dpkg.log | tail -1"), " install redflag:")
}
