package packages

import (
	"context"
	"os"
	"path/filepath"
	"slices"

	"redflag/agent/host/boot"
	"redflag/internal/distro/kernelname"
)

// kernelReplacer is a package manager that can upgrade a kernel without changing the kernel's name.
type kernelReplacer interface {
	// ReplacedKernel says how the package of the running kernel has changed since boot, or "".
	ReplacedKernel(ctx context.Context) string
}

// PendingKernel says which kernel is newer than the running one or has replaced it, or "". A reboot ends
// this only if the boot loader starts that kernel.
func (m *Machine) PendingKernel(ctx context.Context) string {
	running := m.RunningKernel()
	if next := m.nextKernel(running); next != running {
		return "kernel " + next + " is installed, and " + running + " is running"
	}
	manager, ok := m.Patcher().(kernelReplacer)
	if !ok {
		return ""
	}
	return *m.kernel.GetFor(m.PackagesChanged(), rebootAnswerLife, func() *string { return new(manager.ReplacedKernel(ctx)) })
}

// RunningKernel returns the release of the running kernel, or "" if it is not known.
func (m *Machine) RunningKernel() string {
	release, _ := m.Fact("proc/sys/kernel/osrelease")
	return release
}

// HasKernel reports whether /boot has the kernel of a release.
func (m *Machine) HasKernel(release string) bool { return slices.Contains(m.kernels(), release) }

// NewestKernel returns the release that a boot loader takes by default, or "" if /boot has only other flavours than the running one.
func (m *Machine) NewestKernel() string {
	images := m.kernels()
	newest := newestKernel(m.RunningKernel(), images)
	if len(images) > 0 && !slices.Contains(images, newest) {
		return ""
	}
	return newest
}

// HasOlderKernel reports whether the machine has an older kernel of the running one's flavour, with its initrd and modules.
func (m *Machine) HasOlderKernel() bool {
	running := kernelname.Parse(m.RunningKernel())
	return slices.ContainsFunc(m.kernels(), func(release string) bool {
		other := kernelname.Parse(release)
		initrd := boot.Of(m.System).Installed(release).Sizes().Initramfs > 0
		_, modulesErr := os.Stat(m.Path("lib", "modules", release, "kernel"))
		return initrd && modulesErr == nil && other.Flavour == running.Flavour && other.Older(running)
	})
}

// kernels returns the releases of the kernels in /boot.
func (m *Machine) kernels() []string { return boot.Releases(m.System) }

// nextKernel returns the kernel that the machine should run. The running one is missing in a container, and where an
// upgrade deletes it, as on Armbian. An image that was built in a container may still claim to be one, so it counts
// more that the kernel was there.
func (m *Machine) nextKernel(running string) string {
	images := m.kernels()
	if slices.Contains(images, running) {
		m.ownsKernel.Store(true)
		return newestKernel(running, images)
	}
	modules := m.kernelModules()
	if slices.Contains(modules, running) { // its image has no release in its name, as on an older Raspberry Pi OS
		m.ownsKernel.Store(true)
		return running
	}
	if running == "" || (m.InContainer() && !m.ownsKernel.Load()) {
		return running
	}
	return newestKernel(running, slices.Concat(images, modules))
}

// kernelModules returns the releases of the kernels whose modules are installed.
func (m *Machine) kernelModules() (releases []string) {
	dirs, _ := filepath.Glob(m.Path("lib", "modules", "*", "kernel")) // the pattern is valid
	for _, dir := range dirs {
		releases = append(releases, filepath.Base(filepath.Dir(dir)))
	}
	return releases
}

// newestKernel returns the newest installed kernel of the running one's flavour, or without any the running one.
func newestKernel(running string, installed []string) string {
	newest := running
	found := slices.Contains(installed, running)
	for _, release := range installed {
		best, other := kernelname.Parse(newest), kernelname.Parse(release)
		if best.Flavour == other.Flavour && (!found || best.Older(other)) {
			newest = release
			found = true
		}
	}
	return newest
}
