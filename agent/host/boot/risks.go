package boot

import (
	"regexp"
	"strings"

	"redflag/internal/base/durable"
)

const maxMounts = 4 << 20 // bytes

// readOnlyBoot matches in an fstab. The mounts would not tell: all are read-only in the agent's sandbox.
var readOnlyBoot = regexp.MustCompile(`(?m)^[^#\s]+\s+/boot\s+\S+\s+(\S+,)?ro\b`)

// Boots reports whether the machine boots a kernel of its own, which a container does not.
func (g GRUB) Boots() bool { return !g.sys.InContainer() && g.sys.Exists("proc/cmdline") }

// Risks says why a restart after an update could need a person at the machine. A container has no such risk.
func (g GRUB) Risks() (risks []string) {
	if !g.Boots() {
		return nil
	}
	if _, err := g.entryOf(g.running()); err != nil {
		risks = append(risks, "a new kernel gets no trial boot: "+err.Error())
	}
	if fstab, _ := g.sys.Fact("etc/fstab"); readOnlyBoot.MatchString(fstab) {
		risks = append(risks, "a new kernel gets no trial boot: /boot is read-only")
	}
	h, _ := g.hold() // usually there is none
	for _, release := range h.rejected() {
		if g.sys.Exists("boot/" + h.Previous.imageOf(release)) {
			risks = append(risks, "the kernel "+release+" has failed and is still installed: only /"+dirOwn+" keeps GRUB from booting it")
		}
	}
	if risk := g.Passphrase(); risk != "" {
		risks = append(risks, risk)
	}
	if g.rootForgets() {
		risks = append(risks, "the root file system forgets all changes at a reboot")
	}
	return risks
}

func (g GRUB) rootForgets() bool { return forgets(g.mounts()) }

// inMemory matches the arguments of a kernel whose initramfs keeps the changes of the root file system in memory.
var inMemory = regexp.MustCompile(`(^|\s)(boot=overlay|systemd\.volatile=overlay)($|\s)`)

// Forgets reports whether it is certain that the root file system loses its changes at a reboot, and that a path is on no
// disk either. An overlay whose upper directory is out of sight is only one of the Risks.
func (g GRUB) Forgets(path string) bool {
	mounts := g.mounts()
	if !g.Boots() || !forgets(mounts) {
		return false
	}
	root := mountOf(mounts, "/")
	if on := mountOf(mounts, path); on != root && on.kind != "tmpfs" {
		return false
	}
	cmdline, _ := g.sys.Fact("proc/cmdline")
	upper := valueIn(strings.Split(root.options, ","), "upperdir")
	return root.kind != "overlay" || inMemory.MatchString(cmdline) || (mountOf(mounts, upper).kind == "tmpfs" && g.sys.Exists(upper))
}

func (g GRUB) mounts() string {
	mounts, _ := durable.ReadFile(g.sys.Path("proc/mounts"), maxMounts) // without it nothing is known
	return string(mounts)
}

// forgets reports whether the root is in memory, or is an overlay whose changes go to no mounted disk.
func forgets(mounts string) bool {
	root := mountOf(mounts, "/")
	if root.kind == "overlay" {
		root = mountOf(mounts, valueIn(strings.Split(root.options, ","), "upperdir"))
	}
	return root.kind == "overlay" || root.kind == "tmpfs" || root.kind == "rootfs"
}

type mount struct{ device, kind, options string }

// mountOf returns the file system that has a path.
func mountOf(mounts, path string) (found mount) {
	longest := 0
	for line := range strings.Lines(mounts) {
		f := strings.Fields(line)
		if len(f) >= 4 && len(f[1]) >= longest && (f[1] == "/" || strings.HasPrefix(path+"/", f[1]+"/")) {
			longest = len(f[1])
			found = mount{device: f[0], kind: f[2], options: f[3]}
		}
	}
	return found
}
