package boot

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"redflag/agent/host/system"
	"redflag/internal/base/durable"
	"redflag/internal/distro/kernelname"
)

// Loader is whatever boots a machine from its own copies of the kernels: a Raspberry Pi's firmware, systemd-boot, or
// another reader of the Boot Loader Specification's entries.
type Loader struct{ sys *system.System }

// LoaderOf returns the loader of a machine, which may have no such copies.
func LoaderOf(s *system.System) Loader { return Loader{s} }

// Match selects kernels by their release.
type Match func(release string) bool

// NoKernel is the Match that selects none.
func NoKernel(string) bool { return false }

// partitions are where the entries of the Boot Loader Specification and unified kernel images can be.
var partitions = []string{"boot", "boot/efi", "efi"}

// WhyNeeded says why the machine might still boot one of some kernels after RestoreFirmware and their removal, or "".
func (l Loader) WhyNeeded(leaves Match) string {
	for _, k := range l.kernels() {
		if !leaves(k.Release) {
			continue
		}
		if why := l.whyFirmwareNeeds(k, leaves); why != "" {
			return why
		}
		if entry := l.lastingEntry(k); entry != "" {
			return "its removal would leave the boot loader's entry " + l.shown(entry) + "; remove that entry first"
		}
	}
	return ""
}

func (l Loader) whyFirmwareNeeds(k Kernel, leaves Match) string {
	if l.sys.Exists(dirFirmware+"/current/state") && k.Release == Of(l.sys).running() { // Ubuntu's piboot-try
		return "the firmware boots it from /" + dirFirmware + "/current until another kernel has booted; boot the previous kernel first"
	}
	flavour := kernelname.Parse(k.Release).Flavour
	c, restorable := l.piCopyOf(flavour)
	if restorable {
		if _, _, err := c.plan(leaves); err != nil {
			return "the firmware's copy of it cannot be replaced: " + err.Error()
		}
	}
	images := l.firmwareKernels()
	if suffix, ok := piFlavours[flavour]; ok && l.sys.Exists(dirFirmware) {
		images = append(images, l.sys.Path(dirFirmware, "kernel"+suffix+".img"))
	}
	for _, image := range images {
		if image != c.image && k.isCopiedTo(image) && !l.removalReplaces(k, image, leaves) {
			return "the firmware boots its copy " + l.shown(image) + "; put the previous kernel there first"
		}
	}
	return ""
}

// removalReplaces reports whether a script gives the firmware another kernel when the package of a copied one is removed.
func (l Loader) removalReplaces(k Kernel, image string, leaves Match) bool {
	switch filepath.Base(image) {
	case "vmlinuz": // Ubuntu's flash-kernel copies the newest kernel that remains
		return l.sys.Exists("etc/kernel/postrm.d/zz-flash-kernel") && l.sys.Program("flash-kernel") != ""
	case "vmlinuz-" + k.Release: // Debian's raspi-firmware names that kernel in config.txt, but does not copy it
		others := slices.DeleteFunc(l.kernels(), func(other Kernel) bool { return leaves(other.Release) })
		if len(others) == 0 || !l.sys.Exists("etc/kernel/postrm.d/z50-raspi-firmware") || !l.raspiFirmwareCopies("KERNEL") {
			return false
		}
		initramfs, _ := others[0].initramfs()
		return others[0].isCopiedTo(l.sys.Path(dirFirmware, "vmlinuz-"+others[0].Release)) &&
			sameContent(initramfs, l.sys.Path(dirFirmware, "initrd.img-"+others[0].Release))
	}
	return false
}

// firmwareKernels returns the paths that config.txt can choose with "kernel=", under any of its conditions.
func (l Loader) firmwareKernels() (paths []string) {
	const most = 16 // files, and values of each setting
	config := l.config(dirFirmware + "/config.txt")
	for _, name := range settingsIn(config, "include", most) {
		config += "\n" + l.config(dirFirmware+"/"+name)
	}
	for _, name := range settingsIn(config, "kernel", most) {
		for _, prefix := range append(settingsIn(config, "os_prefix", most), "") {
			paths = append(paths, l.sys.Path(dirFirmware, prefix+name))
		}
	}
	return paths
}

// lastingEntry returns an entry of the boot loader that boots a kernel, and that the removal of its package would
// leave, or "". kernel-install removes the entries that have the release in their name.
func (l Loader) lastingEntry(k Kernel) string {
	removed := func(entry string) bool {
		return strings.Contains(filepath.Base(entry), k.Release) && l.runsKernelInstall()
	}
	for _, image := range k.unifiedImages() {
		if !removed(image) {
			return image
		}
	}
	for _, partition := range partitions {
		entries, _ := filepath.Glob(l.sys.Path(partition, "loader/entries/*.conf")) // the pattern is valid
		for _, entry := range entries {
			if removed(entry) || strings.Contains(filepath.Base(entry), "rescue") { // a rescue system has its own modules
				continue
			}
			for _, image := range settingsIn(l.config(l.shown(entry)), "linux", 1) {
				if k.isCopiedTo(l.sys.Path(partition, image)) {
					return entry
				}
			}
		}
	}
	return ""
}

// runsKernelInstall reports whether the removal of a kernel's package does that. The packages for rpm have it built in.
func (l Loader) runsKernelInstall() bool {
	scripts, _ := filepath.Glob(l.sys.Path("etc/kernel/postrm.d/*")) // the pattern is valid
	return !l.sys.Exists("etc/debian_version") || slices.ContainsFunc(scripts, func(script string) bool {
		return strings.Contains(l.config(l.shown(script)), "kernel-install")
	})
}

// config returns the text of a file, or "".
func (l Loader) config(name string) string {
	text, _ := durable.ReadFile(l.sys.Path(name), maxConfig)
	return string(text)
}

// settingsIn returns the first values of a setting in config.txt, or in an entry of the Boot Loader Specification.
func settingsIn(text, name string, most int) (values []string) {
	for _, m := range regexp.MustCompile(`(?mi)^[ \t]*`+name+`[ \t=]+(\S+)`).FindAllStringSubmatch(text, most) {
		values = append(values, m[1])
	}
	return values
}

// shown returns a path as the machine's administrator knows it.
func (l Loader) shown(path string) string {
	return filepath.Join("/", strings.TrimPrefix(path, l.sys.Path()))
}

// kernels returns the installed kernels, the newest first.
func (l Loader) kernels() (all []Kernel) {
	for _, release := range Releases(l.sys) {
		all = append(all, Of(l.sys).Installed(release))
	}
	slices.SortStableFunc(all, func(a, b Kernel) int {
		switch first, second := kernelname.Parse(a.Release), kernelname.Parse(b.Release); {
		case second.Older(first):
			return -1
		case first.Older(second):
			return 1
		}
		return 0
	})
	return all
}

func (l Loader) kernelsOf(flavour string) []Kernel {
	return slices.DeleteFunc(l.kernels(), func(k Kernel) bool { return kernelname.Parse(k.Release).Flavour != flavour })
}

// flavours returns those of Raspberry Pi OS. They share the device trees, so the running one comes last.
func (l Loader) flavours() (all []string) {
	running := kernelname.Parse(Of(l.sys).running()).Flavour
	for flavour := range piFlavours {
		if flavour != running {
			all = append(all, flavour)
		}
	}
	slices.Sort(all)
	return append(all, running)
}

// isCopiedTo reports whether a file has the kernel's image. A link does not count: the packages keep those up to date.
func (k Kernel) isCopiedTo(path string) bool {
	image, _ := k.image()
	info, err := os.Lstat(path)
	return err == nil && info.Mode().IsRegular() && sameContent(image, path)
}
