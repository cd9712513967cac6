package packages

import (
	"context"
	"strings"
	"time"
)

// rebootAnswerLife is how long the answer of a package manager is cached while no package changes:
// dnf examines every process to answer.
const rebootAnswerLife = time.Hour

// RebootPending reports whether the machine needs a reboot, nil where it has nothing that
// records this.
func (m *Machine) RebootPending(ctx context.Context) *bool {
	why := m.rebootReason(ctx)
	if why == nil {
		return nil
	}
	return new(*why != "")
}

// rebootReason says why the machine needs a reboot, "" if it needs none, and nil where nothing
// records this. Debian itself does not create the file reboot-required: there, the installed
// kernels count.
func (m *Machine) rebootReason(ctx context.Context) *string {
	why := m.PackagesNeedReboot(ctx)
	if why != nil && *why != "" {
		return why
	}
	if kernel := m.PendingKernel(ctx); kernel != "" {
		return &kernel
	}
	return why
}

// PackagesNeedReboot is rebootReason without PendingKernel: any reboot ends these reasons.
func (m *Machine) PackagesNeedReboot(ctx context.Context) *string {
	if why := m.RebootReason(); why != nil {
		return why
	}
	for _, file := range []string{"run/reboot-required", "var/run/reboot-required"} {
		if m.Exists(file) {
			packages, _ := m.Fact(file + ".pkgs")
			return new(strings.TrimSpace("upgraded packages need it: " + strings.Join(strings.Fields(packages), " ")))
		}
	}
	return m.reboot.GetFor(m.PackagesChanged(), rebootAnswerLife, func() *string {
		if manager := m.Manager(); manager != nil {
			return manager.RebootReason(ctx)
		}
		return nil
	})
}
