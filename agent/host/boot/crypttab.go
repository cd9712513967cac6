package boot

import (
	"regexp"
	"strings"
)

// encryptedDisk is a line of crypttab(5).
type encryptedDisk struct{ name, key, options string }

var (
	// unattended matches the options of a disk that gets its key from a script, or for which the boot does not wait.
	unattended = regexp.MustCompile(`(^|,)(noauto|nofail|_netdev|keyscript)($|[,=])`)
	byTPM      = regexp.MustCompile(`(^|,)tpm2-device=`)
	early      = regexp.MustCompile(`(^|,)(initramfs|x-initrd\.attach)($|,)`)
)

func parseCrypttab(text string) (disks []encryptedDisk) {
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		if len(fields) < 2 || strings.HasPrefix(fields[0], "#") {
			continue
		}
		fields = append(fields, "-", "-")
		disks = append(disks, encryptedDisk{name: fields[0], key: fields[2], options: fields[3]})
	}
	return disks
}

// passphraseRisk says why a boot would wait for a passphrase, or "".
func (g GRUB) passphraseRisk() string {
	const asks = "a disk in /etc/crypttab asks for a passphrase at each boot"
	crypttab, _ := g.sys.Fact("etc/crypttab")
	for _, d := range parseCrypttab(crypttab) {
		hasKeyFile := d.key != "none" && d.key != "-"
		switch {
		case strings.Contains(d.options, "decrypt_keyctl"): // it asks once for several disks
			return asks
		case hasKeyFile || unattended.MatchString(d.options):
		case !byTPM.MatchString(d.options):
			return asks
		case d.opensInInitramfs(g.mounts()) && !g.usesDracut():
			return asks + ": the option tpm2-device of " + d.name + " needs an initramfs made by dracut"
		}
	}
	return ""
}

// opensInInitramfs reports whether the root file system may be on the disk. systemd opens the others, and knows the TPM.
func (d encryptedDisk) opensInInitramfs(mounts string) bool {
	device := "/dev/mapper/" + d.name
	root := mountOf(mounts, "/").device
	if early.MatchString(d.options) || root == device || mountOf(mounts, "/usr").device == device {
		return true
	}
	mountedElsewhere := strings.Contains("\n"+mounts, "\n"+device+" ")
	rootIsPlain := strings.HasPrefix(root, "/dev/") && !strings.HasPrefix(root, "/dev/mapper/") && !strings.HasPrefix(root, "/dev/dm-")
	return !mountedElsewhere && !rootIsPlain
}

// usesDracut reports whether dracut makes the initramfs. Debian can have its program beside that of initramfs-tools.
func (g GRUB) usesDracut() bool {
	if g.sys.Program("mkinitramfs") != "" && !g.sys.Exists("etc/kernel/postinst.d/dracut") {
		return false
	}
	return g.sys.Program("dracut") != ""
}
