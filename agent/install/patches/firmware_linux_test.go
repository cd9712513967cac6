package patches

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/comeback"
	"redflag/agent/host/system"
	"redflag/agent/install"
	"redflag/agent/install/enginetest"
	"redflag/agent/install/installtest"
	"redflag/agent/packages"
	"redflag/api"
)

const (
	oldPi = "6.12.9+rpt-rpi-"
	newPi = "6.12.25+rpt-rpi-"
)

// piBox is a grubBox with testdata/pi.sh in place of GRUB, and with the two flavours of the 64-bit Raspberry Pi OS.
type piBox struct{ grubBox }

func newPiBox(t *testing.T) piBox {
	t.Helper()
	script, err := filepath.Abs("testdata/pi.sh")
	require.NoError(t, err)
	b := piBox{grubBox{box: patchBox(t)}}
	b.script = "sh -e " + script + " " + b.Path("root") + " "
	for _, name := range []string{"boot/firmware/config.txt", "proc/sys/kernel/osrelease", "etc/kernel/postinst.d/z50-raspi-firmware"} {
		require.NoError(t, os.MkdirAll(filepath.Dir(b.Path("root", name)), 0o700))
		b.Write(t, "root/"+name, "")
	}
	for _, flavour := range []string{"v8", "2712"} {
		b.InstallByHand(t, b.kernel(t, oldPi, flavour))
		b.Offer(t, "linux-image-"+newPi+flavour, "2.0", b.kernel(t, newPi, flavour))
	}
	b.Offer(t, "solid", "2.0", needing(t, "solid", "2.0", "linux-image-"+newPi+"v8, linux-image-"+newPi+"2712"))
	// When it is downgraded, this package rebuilds the initramfs before dpkg gets to the new kernel.
	b.Offer(t, "solid", "1.0", installtest.DebNamed(t, "solid", "1.0", map[string]string{
		"DEBIAN/preinst": "#!/bin/sh\n" + b.script + "update-initramfs\n",
	}))
	b.grub(t, "boot")
	b.e = b.Engine(t)
	b.e.Host.Machine = packages.With(&system.System{Root: b.Path("root")}, b.e.Host.Machine.Manager())
	b.e.Host.RebootCommand = []string{"sh", "-c", b.script + "boot"}
	b.e.Host.DownWithin = time.Millisecond
	return b
}

func (b piBox) kernel(t *testing.T, version, flavour string) []byte {
	t.Helper()
	release := version + flavour
	trees := "usr/lib/linux-image-" + release
	return installtest.DebNamed(t, "linux-image-"+release, "2.0", map[string]string{
		"DEBIAN/postinst":                            "#!/bin/sh\n" + b.script + "configure " + release + "\n",
		"DEBIAN/postrm":                              "#!/bin/sh\ntest $1 != remove || " + b.script + "remove " + release + "\n",
		"boot/vmlinuz-" + release:                    "kernel " + release,
		"lib/modules/" + release + "/kernel/wifi.ko": "",
		trees + "/broadcom/bcm2711-rpi-4-b.dtb":      "tree " + version,
		trees + "/overlays/display.dtbo":             "overlay " + version,
	})
}

// requireFirmware requires that the firmware has all files of a version, boots it, and has never had a kernel without modules.
func (b piBox) requireFirmware(t *testing.T, version string) {
	t.Helper()
	for name, want := range map[string]string{
		"kernel8.img": "kernel " + version + "v8", "initramfs8": "initramfs " + version + "v8",
		"kernel_2712.img": "kernel " + version + "2712", "initramfs_2712": "initramfs " + version + "2712",
		"bcm2711-rpi-4-b.dtb": "tree " + version, "overlays/display.dtbo": "overlay " + version,
	} {
		require.Equal(t, want, strings.TrimSpace(installtest.Read(t, b.Path("root/boot/firmware", name))))
	}
	b.grub(t, "boot")
	require.Equal(t, version+"v8", b.e.Host.Machine.RunningKernel())
	require.NoFileExists(t, b.Path("harm"))
}

func (b piBox) requireRolledBack(t *testing.T) {
	t.Helper()
	require.NoDirExists(t, b.Path("root/lib/modules", newPi+"v8"))
	b.requireFirmware(t, oldPi)
}

func TestPiBootsTheOldKernelAfterARollback(t *testing.T) {
	b := newPiBox(t)
	require.NoError(t, b.patch(t))
	b.requireFirmware(t, newPi)
	require.NoError(t, b.undo(t))
	require.Equal(t, oldPi+"v8", b.e.Host.Machine.RunningKernel())
	b.requireRolledBack(t)
}

func TestPiBootsTheOldKernelAfterAFailedCheck(t *testing.T) {
	b := newPiBox(t)
	enginetest.RequireRolledBack(t, b.patch(t, failingCheck))
	b.requireRolledBack(t)
}

func TestPiRollsBackWithoutAReboot(t *testing.T) {
	b := newPiBox(t)
	r, set := patchSet(t)
	r.Install.Reboot = api.RebootNever
	require.NoError(t, b.run(t, install.Progress{New: r}, set))
	require.NoError(t, b.undo(t))
	require.Equal(t, oldPi+"v8", strings.TrimSpace(installtest.Read(t, b.Path("boots"))))
	b.requireRolledBack(t)
}

func TestPiRecoversFromAFullFirmwarePartition(t *testing.T) {
	b := newPiBox(t)
	b.Write(t, "full", "")
	require.ErrorContains(t, b.patch(t), "undone: ")
	b.requireRolledBack(t)
}

func TestPiWithARemovedKernelInItsFirmware(t *testing.T) {
	b := newPiBox(t)
	b.Write(t, "root/boot/firmware/kernel8.img", "kernel "+newPi+"v8")
	check := comeback.Check{System: b.e.Host.Machine.System}
	require.Contains(t, check.Fatal().String(), "dpkg-reconfigure linux-image-"+oldPi+"v8")

	set := installtest.PatchSet(t, map[string]string{"fragile": "2.0"})
	r := enginetest.RecordFor(api.InstallPatches, "2026.1", set)
	r.Install.Reboot = api.RebootAlways
	require.NoError(t, b.run(t, install.Progress{New: r}, set))
	require.Empty(t, check.Fatal())
	b.requireFirmware(t, oldPi)
}

func TestPiKeepsAKernelThatItsAdministratorHasCopied(t *testing.T) {
	b := newPiBox(t)
	require.NoError(t, b.patch(t))
	b.Write(t, "root/boot/firmware/config.txt", "kernel=mine.img\n")
	b.Write(t, "root/boot/firmware/mine.img", "kernel "+newPi+"v8")
	require.ErrorContains(t, b.undo(t), "stays, because the firmware boots its copy /boot/firmware/mine.img")
	require.Contains(t, b.Packages(t), "solid 1.0 installed")
	b.requireFirmware(t, newPi)
}

func TestPiRollsBackOtherPackagesWhileItsFirmwareCannotBeWritten(t *testing.T) {
	b := newPiBox(t)
	b.Write(t, "root/boot/firmware/initramfs8", "an earlier initramfs of the kernel "+oldPi+"v8")
	require.NoError(t, os.Mkdir(b.Path("root/boot/firmware/initramfs8.redflag"), 0o700))
	ran := false
	downgrade := []api.PackageChange{{Name: "solid", Installed: "2.0", Version: "1.0"}}
	p := &Installer{host: &b.e.Host}
	require.NoError(t, p.keepingBootable(nil, downgrade, func() error { ran = true; return nil }))
	require.True(t, ran)
}
