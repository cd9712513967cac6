package debian

import (
	"slices"
	"strings"

	"redflag/internal/distro/sources/pkgversion"
)

// grubDisks finds what would make a script of GRUB fail half-way. A cloned machine, for example, remembers the disk of
// its original. updates reports whether a package is about to be installed.
func (m machine) grubDisks(updates func(name string) bool) []string {
	answers := debconfAnswers(textOf(m.Path("var/cache/debconf/config.dat")))
	return slices.Concat(m.biosDisks(answers, updates), m.efiPartitions(answers, updates))
}

func (m machine) biosDisks(answers map[string]string, updates func(string) bool) []string {
	const question = "grub-pc/install_devices"
	const advice = ": run on the machine: echo grub-pc " + question + " multiselect /dev/DISK | debconf-set-selections"
	findsDisk := answers["grub-pc/cloud_style_installation"] == "true"
	if !updates("grub-pc") || !m.Exists("boot/grub/i386-pc/core.img") || findsDisk || m.skipsGRUBInstall() {
		return nil
	}
	if answers[question] == "" && answers[question+"_empty"] != "true" {
		return []string{"GRUB does not know its disk" + advice}
	}
	return m.missingDisks(answers[question], advice)
}

// skipsGRUBInstall reports whether an update of grub-pc leaves the disks alone, as in Ubuntu before 24.04, which has
// brought GRUB 2.12.
func (m machine) skipsGRUBInstall() bool {
	version := m.find("grub-pc").Version
	return strings.Contains(version, "ubuntu") && pkgversion.Debian(version, "2.12~")
}

// efiPartitions is for Ubuntu, whose signed loaders are copied to each partition that the machine remembers.
func (m machine) efiPartitions(answers map[string]string, updates func(string) bool) []string {
	const question = "grub-efi/install_devices"
	const advice = ": run on the machine: echo grub-common " + question + " multiselect /dev/EFI-PARTITION | debconf-set-selections"
	installers := []string{"shim-signed", "grub-efi-amd64-signed", "grub-efi-arm64-signed"}
	findsPartition := answers["grub-efi/cloud_style_installation"] == "true"
	if findsPartition || !slices.ContainsFunc(installers, updates) || !m.Exists("usr/lib/grub/grub-multi-install") || !m.Exists("sys/firmware/efi") {
		return nil
	}
	return m.missingDisks(answers[question], advice)
}

// missingDisks returns a reason if a list in debconf's form has disks that do not exist.
func (m machine) missingDisks(list, advice string) []string {
	missing := slices.DeleteFunc(strings.Fields(strings.ReplaceAll(list, ",", " ")), m.Exists)
	if len(missing) == 0 {
		return nil
	}
	return []string{"GRUB's disk " + strings.Join(missing, ", ") + " does not exist" + advice}
}

// cloudLoader finds Debian's cloud images for arm64, whose boot loader the upgrade does not update.
func (m machine) cloudLoader() []string {
	affected := m.find("dpkg").Arch == "arm64" && m.Exists("etc/cloud-release") && m.Exists("sys/firmware/efi")
	if !affected || m.Exists("etc/grub.d/enable_cloud") {
		return nil
	}
	return []string{"this cloud image may not boot " + covered + ": create /etc/grub.d/enable_cloud, approve with --reboot never, " +
		"and install grub-cloud-arm64 between the upgrade and the reboot"}
}

// debconfAnswers returns the values in debconf's database, by the name of their question.
func debconfAnswers(database string) map[string]string {
	answers := map[string]string{}
	question := ""
	for line := range strings.Lines(database) {
		key, value, _ := strings.Cut(line, ":")
		switch key {
		case "Name":
			question = strings.TrimSpace(value)
		case "Value":
			answers[question] = strings.TrimSpace(value)
		}
	}
	return answers
}

// plainDisks finds encrypted disks without a header that rely on the defaults of cryptsetup, which change.
func (m machine) plainDisks() (reasons []string) {
	for _, line := range m.settings("etc/crypttab") {
		fields := strings.Fields(line)
		if len(fields) < 4 {
			continue
		}
		options := fields[3]
		plain := slices.Contains(strings.Split(options, ","), "plain")
		explicit := strings.Contains(options, "cipher=") && strings.Contains(options, "hash=")
		throwaway := fields[2] == "/dev/urandom" || fields[2] == "/dev/random"
		if plain && !explicit && !throwaway {
			reasons = append(reasons, "the encrypted disk "+fields[0]+" relies on defaults that change: "+
				"add to /etc/crypttab whichever are missing of cipher=aes-cbc-essiv:sha256,size=256,hash=ripemd160")
		}
	}
	return reasons
}
