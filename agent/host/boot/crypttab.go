package boot

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"redflag/internal/base/durable"
)

// encryptedDisk is a line of crypttab(5).
type encryptedDisk struct{ name, device, key, options string }

var (
	// optional matches the options of a disk for which the boot does not wait, unless the root file system is on it.
	optional = regexp.MustCompile(`(^|,)(noauto|nofail|_netdev)($|,)`)
	// keyless matches the options of a disk that gets its key without a person.
	keyless = regexp.MustCompile(`(^|,)(keyscript|try-empty-password)($|[,=])`)
	// askingScript matches the key scripts of cryptsetup that ask for a passphrase or a PIN.
	askingScript = regexp.MustCompile(`keyscript=\S*(decrypt_(keyctl|gnupg|opensc|ssl)|askpass)`)
	byTPM        = regexp.MustCompile(`(^|,)tpm2-device=`)
	withPIN      = regexp.MustCompile(`(^|,)tpm2-pin(=(yes|true|on|1))?($|,)`)
	early        = regexp.MustCompile(`(^|,)(initramfs|x-initrd\.attach)($|,)`)

	// grubUnlocks matches in GRUB's menu if GRUB opens an encrypted disk, and grubHasKey if it does so without a person.
	grubUnlocks = regexp.MustCompile(`(?m)^\s*cryptomount\s`)
	grubHasKey  = regexp.MustCompile(`(?m)^\s*(tpm2_key_protector_init|cryptomount\s(.*\s)?-[pkP]\s)`)
)

func parseCrypttab(text string) (disks []encryptedDisk) {
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		if len(fields) < 2 || strings.HasPrefix(fields[0], "#") {
			continue
		}
		fields = append(fields, "-", "-")
		disks = append(disks, encryptedDisk{name: fields[0], device: fields[1], key: fields[2], options: fields[3]})
	}
	return disks
}

// Passphrase says why a boot would wait for a passphrase, or "".
func (g GRUB) Passphrase() string {
	const asks = "a disk in /etc/crypttab asks for a passphrase at each boot"
	if !g.Boots() {
		return ""
	}
	crypttab, _ := g.sys.Fact("etc/crypttab")
	cmdline, _ := g.sys.Fact("proc/cmdline")
	for _, d := range parseCrypttab(crypttab) {
		d.addArguments(cmdline)
		switch {
		case optional.MatchString(d.options) && mountOf(g.mounts(), "/").device != "/dev/mapper/"+d.name:
		case askingScript.MatchString(d.options):
			return asks
		case keyless.MatchString(d.options) || g.hasKeyFile(d) || g.clevisUnlocks(d):
		case !byTPM.MatchString(d.options) || g.tpmWantsPIN(d):
			return asks
		case d.opensInInitramfs(g.mounts()) && !g.usesDracut():
			return asks + ": the option tpm2-device of " + d.name + " needs an initramfs made by dracut"
		}
	}
	menu, _ := durable.ReadFile(g.sys.Path(fileMenu), maxConfig) // many machines have none
	if strings.Contains(cmdline, "BOOT_IMAGE=") && grubAsks(menu) {
		return "GRUB asks for the passphrase of the disk with /boot at each boot"
	}
	return ""
}

// grubAsks reports whether GRUB needs a passphrase to read the kernel. The menu also has cryptomount for other systems, and
// for a font on an encrypted root, so only the part for this system's kernels counts.
func grubAsks(menu []byte) bool {
	_, own, _ := strings.Cut(string(menu), "### BEGIN /etc/grub.d/10_linux ###")
	own, _, _ = strings.Cut(own, "### END ")
	return grubUnlocks.MatchString(own) && !grubHasKey.Match(menu)
}

// addArguments adds the options and the key that the kernel's arguments give to a disk, or to all disks.
func (d *encryptedDisk) addArguments(cmdline string) {
	uuid := strings.TrimPrefix(d.device, "UUID=")
	for argument := range strings.FieldsSeq(cmdline) {
		name, value, _ := strings.Cut(strings.TrimPrefix(argument, "rd."), "=")
		value = strings.TrimPrefix(value, uuid+"=")
		if ofOtherDisk.MatchString(value) {
			continue
		}
		switch name {
		case "luks.options":
			d.options += "," + value
		case "luks.key":
			d.key = value
		}
	}
}

var ofOtherDisk = regexp.MustCompile(`^[0-9a-fA-F-]{36}=`)

// hasKeyFile reports whether a disk names its key, or has one where systemd looks by itself.
func (g GRUB) hasKeyFile(d encryptedDisk) bool {
	return (d.key != "none" && d.key != "-") || g.sys.Exists("etc/cryptsetup-keys.d/"+d.name+".key")
}

// clevisUnlocks reports whether Clevis answers the question for a disk's passphrase. Red Hat installs Clevis on many
// machines that do not use it, so the disk's header decides if it can be read.
func (g GRUB) clevisUnlocks(d encryptedDisk) bool {
	has := func(pattern string) bool {
		found, _ := filepath.Glob(g.sys.Path(pattern)) // the patterns are valid
		return len(found) > 0
	}
	inInitramfs := has("usr/share/initramfs-tools/hooks/clevis") || has("usr/lib/dracut/modules.d/*clevis")
	afterwards := !d.opensInInitramfs(g.mounts()) && has("etc/systemd/system/*.wants/clevis-luks-askpass.path")
	if !inInitramfs && !afterwards {
		return false
	}
	tokens, known := g.tokensOf(d.device)
	return !known || slices.ContainsFunc(tokens, func(t token) bool { return t.Type == "clevis" })
}

// tpmWantsPIN reports whether the TPM unlocks a disk only for a person who types a PIN.
func (g GRUB) tpmWantsPIN(d encryptedDisk) bool {
	tokens, _ := g.tokensOf(d.device)
	tokens = slices.DeleteFunc(tokens, func(t token) bool { return t.Type != "systemd-tpm2" })
	return withPIN.MatchString(d.options) || (len(tokens) > 0 && !slices.ContainsFunc(tokens, func(t token) bool { return !t.PIN }))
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
