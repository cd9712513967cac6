package boot

import (
	"maps"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/internal/testing/tier"
)

// loaderMachine runs the second of two kernels. In names and texts, OLD and NEW stand for their releases, and the
// text "-" removes a file.
func loaderMachine(t *testing.T, flavour string, layers ...map[string]string) (machine, *strings.Replacer) {
	t.Helper()
	m := machine{Of(&system.System{Root: t.TempDir()}), t}
	files := map[string]string{"proc/sys/kernel/osrelease": "NEW", "etc/debian_version": ""}
	for _, release := range []string{"OLD", "NEW"} {
		files["boot/vmlinuz-"+release] = "kernel " + release
		files["boot/initrd.img-"+release] = "initramfs " + release
		files["lib/modules/"+release+"/kernel/any"] = ""
	}
	for _, layer := range layers {
		maps.Copy(files, layer)
	}
	releases := strings.NewReplacer("OLD", "6.12.9+rpt-"+flavour, "NEW", "6.12.25+rpt-"+flavour)
	for name, text := range files {
		if text != "-" {
			m.write(releases.Replace(name), releases.Replace(text))
		}
	}
	return m, releases
}

func isNew(release string) bool { return strings.HasPrefix(release, "6.12.25") }

type files = map[string]string

const (
	piConfig    = "boot/firmware/config.txt"
	piImage     = "boot/firmware/kernel8.img"
	piInitramfs = "boot/firmware/initramfs8"
	piSettings  = "etc/default/raspi-firmware"
)

var raspberryPiOS = files{"etc/kernel/postinst.d/z50-raspi-firmware": "", piImage: "kernel NEW", piInitramfs: "initramfs NEW"}

func TestWhyALoaderNeedsAKernel(t *testing.T) {
	debian := files{
		"etc/kernel/postinst.d/z50-raspi-firmware": "", "etc/kernel/postrm.d/z50-raspi-firmware": "", piConfig: "kernel=vmlinuz-NEW",
		"boot/firmware/vmlinuz-NEW": "kernel NEW", "boot/firmware/vmlinuz-OLD": "kernel OLD", "boot/firmware/initrd.img-OLD": "initramfs OLD",
	}
	ubuntu := files{"etc/kernel/postrm.d/zz-flash-kernel": "", "usr/sbin/flash-kernel": "", piConfig: "[all]\nkernel=vmlinuz", "boot/firmware/vmlinuz": "kernel NEW"}
	const removal = "etc/kernel/postrm.d/zz-systemd-boot"
	systemdBoot := files{removal: `kernel-install remove "$1"`, "efi/loader/entries/id-NEW.conf": "linux /id/linux", "efi/id/linux": "kernel NEW"}
	redHat := files{
		"etc/debian_version": "-", "var/lib/dpkg/status": "", "boot/loader/entries/id-NEW.conf": "linux /vmlinuz-NEW",
		"boot/loader/entries/id-0-rescue.conf": "linux /rescue", "boot/rescue": "kernel NEW",
	}
	for name, tc := range map[string]struct {
		system, change files
		want           string
	}{
		"no copies":           {},
		"Pi":                  {system: raspberryPiOS},
		"Pi names the copy":   {raspberryPiOS, files{piConfig: "kernel=kernel8.img"}, ""},
		"Pi with a backup":    {raspberryPiOS, files{piConfig: "#kernel=backup", "boot/firmware/backup": "kernel NEW"}, ""},
		"Pi copied by hand":   {raspberryPiOS, files{piSettings: "KERNEL='no' # mine"}, "its copy /boot/firmware/kernel8.img"},
		"Pi with an include":  {raspberryPiOS, files{piConfig: "include more\r\n", "boot/firmware/more": "os_prefix=a/\nkernel=b", "boot/firmware/a/b": "kernel NEW"}, "/boot/firmware/a/b"},
		"Pi lacks modules":    {raspberryPiOS, files{"lib/modules/OLD/kernel/any": "-"}, "no other kernel"},
		"Pi lacks initramfs":  {raspberryPiOS, files{"boot/initrd.img-OLD": "-"}, "no other kernel"},
		"Debian":              {system: debian},
		"Debian lacks a copy": {debian, files{"boot/firmware/vmlinuz-OLD": "-"}, "its copy"},
		"Debian by hand":      {debian, files{piSettings: "KERNEL=vmlinuz-NEW"}, "its copy"},
		"Ubuntu":              {system: ubuntu},
		"Ubuntu by hand":      {ubuntu, files{"usr/sbin/flash-kernel": "-"}, "its copy"},
		"Ubuntu A/B":          {ubuntu, files{"boot/firmware/current/state": "good"}, "/boot/firmware/current"},
		"Ubuntu A/B, untried": {ubuntu, files{"boot/firmware/current/state": "good", "proc/sys/kernel/osrelease": "OLD"}, ""},
		"systemd-boot":        {system: systemdBoot},
		"no script":           {systemdBoot, files{removal: "-"}, "/efi/loader/entries/id-6.12.25"},
		"own entry":           {systemdBoot, files{"efi/loader/entries/mine.conf": "title A\nlinux\t/id/linux"}, "mine.conf"},
		"unified":             {systemdBoot, files{"efi/EFI/Linux/id-NEW.efi": ""}, ""},
		"own unified":         {nil, files{"efi/EFI/Linux/id-NEW.efi": ""}, "/efi/EFI/Linux"},
		"Red Hat":             {system: redHat},
		"Red Hat, own entry":  {redHat, files{"boot/loader/entries/mine.conf": "linux /vmlinuz-NEW"}, "mine.conf"},
	} {
		m, _ := loaderMachine(t, "rpi-v8", tc.system, tc.change)
		why := LoaderOf(m.sys).WhyNeeded(isNew)
		require.Contains(t, why, tc.want, name)
		require.Equal(t, tc.want == "", why == "", "%s: %s", name, why)
	}
}

func TestFirmwareIsRestoredForEachFlavour(t *testing.T) {
	for flavour, suffix := range map[string]string{"v6": "", "v7": "7", "v7l": "7l", "v8": "8", "v8-rt": "8_rt", "2712": "_2712"} {
		image, initramfs := "boot/firmware/kernel"+suffix+".img", "boot/firmware/initramfs"+suffix
		m, releases := loaderMachine(t, "rpi-"+flavour, raspberryPiOS, files{
			image: "kernel NEW", initramfs: "initramfs NEW", "boot/firmware/bcm2709.dtb": "NEW", "usr/lib/linux-image-OLD/bcm2709.dtb": "OLD",
		})
		want := m.files()
		for _, name := range []string{image, initramfs, "boot/firmware/bcm2709.dtb"} {
			want[name] = strings.Replace(want[name], releases.Replace("NEW"), releases.Replace("OLD"), 1)
		}
		require.NoError(t, LoaderOf(m.sys).RestoreFirmware(isNew))
		require.Equal(t, want, m.files(), flavour)
	}
}

func TestFirmwareBeforeAReboot(t *testing.T) {
	for name, tc := range map[string]struct {
		change           files
		risky            bool
		image, initramfs string
	}{
		"as installed":         {nil, false, "kernel NEW", "initramfs NEW"},
		"removed kernel":       {files{"boot/vmlinuz-NEW": "-", "lib/modules/NEW/kernel/any": "-"}, true, "kernel OLD", "initramfs OLD"},
		"cut image":            {files{piImage: "ker", "lib/modules/mine/kernel/any": ""}, true, "kernel NEW", "initramfs NEW"},
		"cut initramfs":        {files{piInitramfs: "\x1f\x8b"}, true, "kernel NEW", "initramfs NEW"},
		"cut between renames":  {files{piInitramfs: "initramfs OLD", piImage + staged: "kernel OLD"}, false, "kernel NEW", "initramfs NEW"},
		"older kernel by hand": {files{piImage: "kernel OLD"}, false, "kernel OLD", "initramfs OLD"},
		"own build":            {files{piImage: "mine", "lib/modules/mine/kernel/any": ""}, false, "mine", "initramfs NEW"},
		"own, without modules": {files{piImage: "mine", "proc/sys/kernel/osrelease": "6.12.9-v8+"}, false, "mine", "initramfs NEW"},
		"own kernel":           {files{piImage: "mine", piSettings: "KERNEL=no"}, false, "mine", "initramfs NEW"},
		"own initramfs":        {files{piInitramfs: "mine", piSettings: "INITRAMFS=no"}, false, "kernel NEW", "mine"},
		"another is booted":    {files{piImage: "ker", piConfig: "kernel=u-boot.bin"}, false, "kernel NEW", "initramfs NEW"},
	} {
		m, releases := loaderMachine(t, "rpi-v8", raspberryPiOS, tc.change)
		l := LoaderOf(m.sys)
		risk, _ := l.FirmwareRisk()
		require.Equal(t, tc.risky, risk != "", name)
		require.NoError(t, l.RestoreFirmware(NoKernel), name)
		require.Equal(t, releases.Replace(tc.image+tc.initramfs), m.files()[piImage]+m.files()[piInitramfs], name)
		require.NoFileExists(t, m.sys.Path(piImage+staged), name)
		risk, _ = l.FirmwareRisk()
		require.Empty(t, risk, name)
	}
}

func TestFirmwareKeepsItsKernelIfAFileCannotBeWritten(t *testing.T) {
	m, _ := loaderMachine(t, "rpi-v8", raspberryPiOS)
	before := m.files()
	require.NoError(t, os.Mkdir(m.sys.Path(piImage+staged), 0o700))
	require.Error(t, LoaderOf(m.sys).RestoreFirmware(isNew))
	require.Equal(t, before, m.files())
}

func TestFirmwareOnAFullPartition(t *testing.T) {
	tier.Root(t)
	const size = 1 << 20
	large := func(text string) string { return text + strings.Repeat(".", size) }
	m, _ := loaderMachine(t, "rpi-v8", raspberryPiOS, files{"boot/vmlinuz-OLD": large("old"), "boot/vmlinuz-NEW": large("new")})
	dir := m.sys.Path(dirFirmware)
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=1536k"); err != nil {
		tier.Missing(t, err)
	}
	defer syscall.Unmount(dir, 0)
	l := LoaderOf(m.sys)
	m.write(piImage, large("new"))
	require.Contains(t, l.WhyNeeded(isNew), "has no room")
	require.Error(t, l.RestoreFirmware(isNew))
	require.Equal(t, large("new"), m.files()[piImage])

	m.write(piImage, large("new")[:size])
	require.Empty(t, l.WhyNeeded(isNew))
	require.NoError(t, syscall.Mount("", dir, "", syscall.MS_REMOUNT|syscall.MS_RDONLY, ""))
	require.Contains(t, l.WhyNeeded(isNew), "is read-only")
	require.NoError(t, syscall.Mount("", dir, "", syscall.MS_REMOUNT, ""))
	require.NoError(t, l.RestoreFirmware(isNew))
	require.Equal(t, large("old"), m.files()[piImage])
}

func FuzzLoaderSettings(f *testing.F) {
	f.Add("[pi4]\nkernel=a\r\n include b\nlinux /c")
	f.Fuzz(func(t *testing.T, text string) {
		values := settingsIn(text, "kernel", 2)
		require.LessOrEqual(t, len(values), 2)
		require.NotContains(t, strings.Join(values, ""), "\n")
	})
}
