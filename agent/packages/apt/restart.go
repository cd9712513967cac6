package apt

import (
	"context"
	"strings"
)

// RebootReason implements packages.Scanner. The Debian package of the running kernel may have been
// upgraded since boot, without any change to the kernel's name.
func (m *Manager) RebootReason(ctx context.Context) *string {
	release, _ := m.Fact("proc/sys/kernel/osrelease")
	build, _ := m.Fact("proc/version") // ends with: Debian 6.1.153-1 (2025-09-20)
	_, build, ok := strings.Cut(build, " Debian ")
	running, _, _ := strings.Cut(build, " ")
	if !ok {
		return new("")
	}
	p, err := m.database().Package(ctx, "linux-image-"+release, "")
	if err != nil || !p.Status.Complete() || p.Version == running {
		return new("")
	}
	return new("version " + p.Version + " of the kernel is installed, and " + running + " is running")
}
