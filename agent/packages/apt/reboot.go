package apt

import (
	"context"
)

// RebootReason implements packages.Scanner. apt itself records nothing: packages create the file
// reboot-required.
func (m *Manager) RebootReason(context.Context) *string { return new("") }

// ReplacedKernel says how the package of the running kernel has changed since boot, or "". Debian
// can upgrade it without any change to the kernel's name.
func (m *Manager) ReplacedKernel(ctx context.Context) string {
	release, _ := m.Fact("proc/sys/kernel/osrelease")
	running := m.KernelBuild()
	if running == "" {
		return ""
	}
	p, err := m.database().Package(ctx, "linux-image-"+release, "")
	if err != nil || !p.Status.Complete() || p.Version == running {
		return ""
	}
	return "version " + p.Version + " of the kernel is installed, and " + running + " is running"
}
