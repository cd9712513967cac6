package packages

import (
	"context"
	"slices"
	"time"

	"redflag/agent/host/boot"
	"redflag/internal/base/text"
)

const (
	// risksLife is how long the risks of a boot are cached while GRUB's menu stays the same.
	risksLife = 5 * time.Minute
	maxRisk   = 256 // bytes
)

// NoSafetyNet says why a bad patch set might not undo itself on this machine.
func (m *Machine) NoSafetyNet(ctx context.Context) []string {
	manager := m.Manager()
	if manager == nil {
		return nil
	}
	risks := m.risks.GetFor(m.Changed("boot/grub"), risksLife, func() *[]string { return new(boot.Of(m.System).Risks()) })
	reasons := slices.Clone(*risks)
	for i, reason := range reasons {
		reasons[i] = text.Head(reason, maxRisk)
	}
	if m.dpkgBroken(ctx, manager) {
		reasons = append(reasons, "dpkg has half-installed packages, which dpkg --audit lists")
	}
	return reasons
}

// WithoutReboots returns the further reason for NoSafetyNet of an agent that may patch this machine, but not reboot it.
func (m *Machine) WithoutReboots() []string {
	if m.Manager() == nil || m.MayNotPatch() || !boot.Of(m.System).Boots() {
		return nil
	}
	return []string{"a new kernel gets no trial boot: the agent may not reboot the machine; repeat the enrolment command with --allow-reboot"}
}

// dpkgBroken reports whether dpkg has left work unfinished. While it runs, that is normal.
func (m *Machine) dpkgBroken(ctx context.Context, manager *Manager) bool {
	user, ok := manager.Patcher.(DpkgUser)
	if !ok {
		return false
	}
	if locked := manager.Locked(); locked != nil && *locked {
		return false
	}
	return user.Database().Interrupted() || *m.broken.GetFor(m.PackagesChanged(), 24*time.Hour, func() *bool {
		left, _ := user.Database().Unfinished(ctx) // a scan reports a dpkg that does not answer
		return new(len(left) > 0)
	})
}
