package boot

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/internal/base/durable"
)

// testdata/grub.cfg is from Debian 13 with these kernels.
const (
	older = "6.12.117+deb13-cloud-amd64"
	newer = "6.12.122+deb13-cloud-amd64"
	disk  = "5e68471c-541e-41a1-af24-d0052dade148"

	olderID = "gnulinux-advanced-" + disk + ">gnulinux-" + older + "-advanced-" + disk
)

// machine runs the older kernel.
type machine struct {
	GRUB
	t *testing.T
}

func sample(tb testing.TB, name string) string {
	tb.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", name))
	require.NoError(tb, err)
	return string(text)
}

// newMachine takes pairs of a text in the menu and its replacement.
func newMachine(t *testing.T, edits ...string) machine {
	t.Helper()
	m := machine{Of(&system.System{Root: t.TempDir()}), t}
	m.write(fileMenu, strings.NewReplacer(edits...).Replace(sample(t, "grub.cfg")))
	m.write("proc/cmdline", "BOOT_IMAGE=/boot/vmlinuz-"+older+" ro")
	m.write("proc/sys/kernel/osrelease", older)
	for _, file := range []string{
		"boot/vmlinuz-" + older, "boot/initrd.img-" + older, "boot/vmlinuz-" + newer, "boot/initrd.img-" + newer,
		"run/systemd/system/any", "etc/systemd/system/any",
	} {
		m.write(file, file)
	}
	return m
}

// write replaces a file with a new one, as dpkg and update-initramfs do.
func (m machine) write(name, text string) {
	require.NoError(m.t, os.MkdirAll(filepath.Dir(m.sys.Path(name)), 0o700))
	require.NoError(m.t, os.RemoveAll(m.sys.Path(name)))
	require.NoError(m.t, os.WriteFile(m.sys.Path(name), []byte(text), 0o600))
}

func (m machine) files() map[string]string {
	all := map[string]string{}
	require.NoError(m.t, fs.WalkDir(os.DirFS(m.sys.Root), ".", func(name string, _ fs.DirEntry, err error) error {
		text, _ := os.ReadFile(m.sys.Path(name)) // a directory has none
		all[name] = string(text)
		return err
	}))
	return all
}

func (m machine) try() string {
	require.NoError(m.t, m.Hold(m.t.Context(), older))
	release, err := m.Try(m.t.Context(), time.Minute)
	require.NoError(m.t, err)
	return release
}

// After a change of testdata/trial.cfg, run make test-booted.
func TestScriptOfATrial(t *testing.T) {
	m := newMachine(t, "\tload_video\n", "\trecordfail\n\tsavedefault\n\tload_video\n")
	require.Equal(t, newer, m.try())
	files := m.files()
	require.Equal(t, sample(t, "trial.cfg"), files[fileScript])
	require.Len(t, files[fileBlock], 1024)
	require.Contains(t, files[fileTimer], "OnActiveSec=60\n")
}

func TestScriptWithABootPartitionMicrocodeAndAPassword(t *testing.T) {
	m := newMachine(t, "/boot/vmlinuz", "/vmlinuz", "/boot/initrd", "/intel-ucode.img /initrd", "--class os", "--unrestricted", " quiet", " -- single")
	m.try()
	script := m.files()[fileScript]
	require.Contains(t, script, "initrd\t/intel-ucode.img /grub/redflag/initrd.img-"+older)
	require.Contains(t, script, timer+" rd.timeout=240 -- single")
	require.Equal(t, 2, strings.Count(script, "--unrestricted"))
}

func TestTrialLimitsTheWaitForTheRootDisk(t *testing.T) {
	const usual = " rd.timeout=240"
	for name, tc := range map[string]struct{ arguments, crypttab, want string }{
		"plain":                 {want: usual},
		"own limit":             {arguments: "rd.timeout=900"},
		"own lack of a limit":   {arguments: "rd.timeout=900 rd.timeout=0", want: usual},
		"slow disks":            {arguments: "rd.retry=600", want: " rd.timeout=660"},
		"passphrase":            {crypttab: "root /dev/sda2 none luks"},
		"passphrase for data":   {crypttab: "data /dev/sdb1 none luks", want: usual},
		"TPM, which may refuse": {crypttab: "root /dev/sda2 none tpm2-device=auto", want: usual},
	} {
		m := newMachine(t, " quiet", " "+tc.arguments)
		m.write("usr/bin/dracut", "")
		m.write("etc/crypttab", tc.crypttab)
		m.write("proc/mounts", "/dev/mapper/root / ext4 rw 0 0\n/dev/mapper/data /srv ext4 rw 0 0\n")
		m.try()
		require.Contains(t, m.files()[fileScript], "rd.shell=0 rd.emergency=reboot systemd.wants="+timer+tc.want+"\n", name)
	}
}

func TestOnlyTheAdministratorsDefaultIsTried(t *testing.T) {
	const title = "Debian GNU/Linux, with Linux " + older
	for choice, want := range map[string]string{
		"": newer, "0": newer, "1>0": newer, "gone": newer, "gnulinux-simple-" + disk: newer,
		"1>2": "", olderID: "", title: "", "Advanced options for Debian GNU/Linux>" + title: "",
	} {
		require.Equal(t, want, newMachine(t, `default="0"`, `default="`+choice+`"`).try(), choice)
		saved := newMachine(t, `default="0"`, `default="${saved_entry}"`)
		saved.write("boot/grub/grubenv", "# GRUB Environment Block\nsaved_entry="+choice+"\n####")
		require.Equal(t, want, saved.try(), choice)
	}
}

func TestRebuiltInitramfsIsTriedAndRestored(t *testing.T) {
	const initrd = "boot/initrd.img-" + older
	m := newMachine(t, `default="0"`, `default="1>2"`)
	require.NoError(t, m.Hold(t.Context(), older))
	m.write(initrd, "rebuilt")
	release, err := m.Try(t.Context(), time.Minute)
	require.NoError(t, err)
	require.Equal(t, older, release)
	require.NoError(t, m.RestoreInitramfs())
	require.Equal(t, initrd, m.files()[initrd])

	m.write("boot/vmlinuz-"+older, "another build")
	m.write(initrd, "for that build")
	require.NoError(t, m.RestoreInitramfs())
	require.Equal(t, "for that build", m.files()[initrd])
}

func TestFallbackSurvivesARewriteInPlace(t *testing.T) {
	const initrd, held = "boot/initrd.img-" + older, dirOwn + "/initrd.img-" + older
	m := newMachine(t, `default="0"`, `default="1>2"`)
	require.NoError(t, m.Hold(t.Context(), older))
	require.NoError(t, os.Remove(m.sys.Path(held)))
	require.NoError(t, os.Link(m.sys.Path(initrd), m.sys.Path(held))) // the hold of an agent of 1.1.0
	require.Contains(t, m.files()[fileHold], `"linked":`)
	require.Empty(t, m.try())

	require.NoError(t, os.WriteFile(m.sys.Path(initrd), []byte("by dracut"), 0o600))
	release, err := m.Try(t.Context(), time.Minute)
	require.NoError(t, err)
	require.Equal(t, older, release)
	require.Equal(t, initrd, m.files()[held])
	require.NoError(t, m.RestoreInitramfs())
	require.Equal(t, initrd, m.files()[initrd])
}

func TestSmallBootPartitionGetsNoCopies(t *testing.T) {
	m := newMachine(t)
	_, size, err := durable.DiskSpace(m.sys.Root)
	require.NoError(t, err)
	require.NoError(t, os.Truncate(m.sys.Path("boot", "initrd.img-"+older), size/2)) // a hole takes no room
	require.Equal(t, newer, m.try())
	require.NoFileExists(t, m.sys.Path(dirOwn, "initrd.img-"+older))
	script, _ := m.sys.Fact(fileScript)
	require.Contains(t, script, "/boot/initrd.img-"+older)
}

func TestConfigurationIsLeftAsFound(t *testing.T) {
	for name, end := range map[string]func(machine) error{
		"release": func(m machine) error { return m.Release(t.Context()) },
		"release of an interrupted hold": func(m machine) error {
			require.NoError(t, os.Remove(m.sys.Path(fileHold)))
			return m.Release(t.Context(), newer)
		},
		"uninstall": func(m machine) error {
			return exec.Command("env", "DPKG_ROOT="+m.sys.Root, "sh", "../../../packaging/preremove.sh", "remove").Run()
		},
	} {
		for _, custom := range []string{"", "menuentry Rescue { halt }\n# no newline"} {
			m := newMachine(t)
			if custom != "" {
				m.write(fileCustom, custom)
			}
			found := m.files()
			m.try()
			m.try()
			require.Equal(t, hook+custom, m.files()[fileCustom])
			require.NoError(t, end(m), name)
			require.Equal(t, found, m.files(), name)
		}
	}
}

func TestHoldOutlastsARejectedDefault(t *testing.T) {
	m := newMachine(t)
	m.try()
	require.NoError(t, m.Release(t.Context(), newer))
	m.try() // a later set, whose restart is refused
	require.NoError(t, m.Release(t.Context()))
	require.NoError(t, m.Release(t.Context(), "7.0.0-amd64")) // a later kernel has failed too, and is gone
	require.Contains(t, m.files()[fileScript], `-f "$prefix/../vmlinuz-`+newer)
	require.NotContains(t, m.files()[fileScript], "redflag-trial")
	require.Contains(t, m.Risks()[0], newer+" has failed")

	m.write("proc/sys/kernel/osrelease", newer)
	require.NoError(t, m.Release(t.Context()))
	require.NoDirExists(t, m.sys.Path(dirOwn))
}

func TestDefaultIsUnprovenUntilItRuns(t *testing.T) {
	m := newMachine(t)
	require.Empty(t, m.Unproven(), "nothing is held")
	m.try()
	require.Equal(t, newer, m.Unproven())
	require.NoError(t, m.Release(t.Context(), newer))
	require.Equal(t, newer, m.Unproven(), "it has failed")
	m.write("proc/sys/kernel/osrelease", newer)
	require.Empty(t, m.Unproven())
}

func TestHoldOutlastsEachRejectedKernel(t *testing.T) {
	const newest = "6.12.130+deb13-cloud-amd64"
	m := newMachine(t)
	m.try()
	require.NoError(t, m.Release(t.Context(), newer))
	m.write(fileMenu, strings.ReplaceAll(sample(t, "grub.cfg"), newer, newest))
	m.write("boot/vmlinuz-"+newest, "panics too")
	require.NoError(t, m.Release(t.Context(), newest))
	for i, release := range []string{newer, newest} {
		require.Contains(t, m.files()[fileScript], older+`" -a -f "$prefix/../vmlinuz-`+release+`" ]`)
		require.Contains(t, m.Risks()[i], release+" has failed")
	}
}

func TestHoldOutlastsARejectedBuildOfTheSameRelease(t *testing.T) {
	const image = "vmlinuz-" + older
	m := newMachine(t, `default="0"`, `default="1>2"`)
	require.NoError(t, m.Hold(t.Context(), older))
	m.write("boot/"+image, "panics")
	m.write("proc/cmdline", "BOOT_IMAGE=/any redflag.boot=previous")
	require.NoError(t, m.Release(t.Context(), older))
	require.True(t, m.Rejects())
	m.write("boot/"+image, "a later build")
	require.False(t, m.Rejects())
	require.Equal(t, older, m.try())
	require.NoError(t, m.Release(t.Context()))
	require.Equal(t, "boot/"+image, m.files()[dirOwn+"/"+image])

	m.write("boot/"+image, "boot/"+image)
	require.NoError(t, m.Release(t.Context(), older))
	require.NoDirExists(t, m.sys.Path(dirOwn))
}

func TestRisks(t *testing.T) {
	const overlay = "overlayroot / overlay rw,lowerdir=/media/root-ro,upperdir=/media/root-rw/overlay 0 0\n"
	edited := func(from, to string) string { return strings.ReplaceAll(sample(t, "grub.cfg"), from, to) }
	for i, tc := range []struct{ file, text, want string }{
		{"proc/cmdline", "root=/dev/mmcblk0p2", "does not boot with GRUB"},
		{"proc/sys/kernel/osrelease", "5.10.0-1-amd64", "does not list the kernel"},
		{fileMenu, edited("insmod ext2", "insmod lvm\ninsmod ext2"), "GRUB is on LVM"},
		{fileMenu, edited("insmod ext2", "insmod diskfilter\ninsmod mdraid1x\ninsmod ext2"), "GRUB is on RAID"},
		{fileMenu, edited("insmod ext2", "insmod btrfs"), "GRUB is on btrfs"},
		{fileMenu, edited("custom.cfg", "other.cfg"), "does not read custom.cfg"},
		{fileMenu, edited(`default="0"`, `default="1>1"`), "not a plain entry"},
		{fileMenu, strings.Repeat("#", maxConfig+1), "read GRUB's menu"},
		{fileCustom, "set default=2", "not a plain entry"},
		{"etc/crypttab", "sda3_crypt UUID=1 none luks,discard", "passphrase"},
		{"etc/crypttab", "home /dev/sda4", "passphrase"},
		{"etc/crypttab", "# a b\nswap /dev/sda2 /dev/urandom swap\nusb UUID=2 none luks,noauto", ""},
		{"proc/mounts", "rootfs / rootfs rw 0 0\n/dev/vda1 / ext4 rw 0 0\ntmpfs /run tmpfs rw 0 0", ""},
		{"proc/mounts", "tmpfs-root /media/root-rw tmpfs rw 0 0\n" + overlay, "forgets"},
		{"etc/fstab", "UUID=1 /boot ext4 errors=remount-ro 0 2", ""},
		{"etc/fstab", "UUID=1 /boot ext4 nodev,ro 0 2", "read-only"},
		{"proc/mounts", "/dev/sda1 /boot/grub vfat rw 0 0", "of its own"},
		{"proc/mounts", overlay, "forgets"},
		{"proc/mounts", "/dev/vda2 /media/root-rw ext4 rw 0 0\n" + overlay, ""},
	} {
		m := newMachine(t)
		m.write(tc.file, tc.text)
		if tc.want == "" {
			require.Empty(t, m.Risks(), i)
			continue
		}
		require.Len(t, m.Risks(), 1, i)
		require.Contains(t, m.Risks()[0], tc.want)
		require.Equal(t, strings.HasPrefix(tc.file, "etc/"), m.CanHold(m.running()), tc.want)
		m.write("run/systemd/container", "podman")
		require.Empty(t, m.Risks(), tc.want)
	}
}

func TestTPMCountsOnlyWhereItCanBeUsed(t *testing.T) {
	const onDisk, onLVM = "/dev/mapper/crypt / ext4 rw 0 0\n", "/dev/mapper/vg-root / ext4 rw 0 0\n"
	for name, c := range map[string]struct {
		mounts, files string
		warns         bool
	}{
		"initramfs-tools":         {onDisk, "usr/sbin/mkinitramfs", true},
		"below LVM":               {onLVM, "usr/sbin/mkinitramfs", true},
		"dracut is not in use":    {onDisk, "usr/sbin/mkinitramfs usr/bin/dracut", true},
		"dracut":                  {onDisk, "usr/bin/dracut", false},
		"dracut has taken over":   {onDisk, "usr/sbin/mkinitramfs usr/bin/dracut etc/kernel/postinst.d/dracut", false},
		"a disk for data":         {onLVM + "/dev/mapper/crypt /srv ext4 rw 0 0\n", "usr/sbin/mkinitramfs", false},
		"the root is a partition": {"/dev/sda1 / ext4 rw 0 0\n", "usr/sbin/mkinitramfs", false},
	} {
		m := newMachine(t)
		m.write("etc/crypttab", "crypt UUID=1 none luks,tpm2-device=auto")
		m.write("proc/mounts", c.mounts)
		for file := range strings.FieldsSeq(c.files) {
			m.write(file, "")
		}
		if c.warns {
			require.Contains(t, strings.Join(m.Risks(), ""), "needs an initramfs made by dracut", name)
		} else {
			require.Empty(t, m.Risks(), name)
		}
	}
}

func FuzzMenu(f *testing.F) {
	f.Add(sample(f, "grub.cfg"), "1>2")
	f.Add("menuentry a --id gnulinux-a {\nlinux /vmlinuz-1 -- a\n}", "a")
	f.Add(strings.Repeat("submenu a {\n", 2*maxDepth), "0>0")
	f.Fuzz(func(t *testing.T, text, choice string) {
		for _, d := range parseCrypttab(text) {
			d.opensInInitramfs(text)
		}
		forgets(text)
		e, _ := choose(parseMenu(text).entries, choice)
		if e.release() == "" {
			return
		}
		require.Len(t, parseMenu(trialScript(e, e, false)).entries, 2)
		for _, name := range e.files() {
			require.True(t, filepath.IsLocal(name), name)
		}
	})
}
