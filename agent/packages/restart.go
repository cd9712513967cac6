package packages

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"time"

	debian "github.com/knqyf263/go-deb-version"
)

// restartLife is how long the answer of a package manager is cached while no package changes:
// dnf examines every process to answer.
const restartLife = time.Hour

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
	if why := m.RestartReason(); why != nil {
		return why
	}
	for _, file := range []string{"run/reboot-required", "var/run/reboot-required"} {
		if m.Exists(file) {
			packages, _ := m.Fact(file + ".pkgs")
			return new(strings.TrimSpace("upgraded packages need it: " + strings.Join(strings.Fields(packages), " ")))
		}
	}
	if newer := m.newerKernel(); newer != "" {
		return new("kernel " + newer + " is installed and not running")
	}
	return m.restart.GetFor(m.PackagesChanged(), restartLife, func() *string {
		if manager := m.Manager(); manager != nil {
			return manager.RebootReason(ctx)
		}
		return nil
	})
}

// newerKernel returns the newest installed kernel of the running one's flavour, such as amd64,
// or "" if that is the running one.
func (m *Machine) newerKernel() string {
	running, _ := m.Fact("proc/sys/kernel/osrelease")
	newest, err := debian.NewVersion(running)
	images, _ := filepath.Glob(m.Path("boot/vmlinuz-*"))  // the pattern is valid
	if err != nil || !m.Exists("boot/vmlinuz-"+running) { // such as in a container
		return ""
	}
	found := ""
	for _, image := range images {
		release := strings.TrimPrefix(filepath.Base(image), "vmlinuz-")
		v, err := debian.NewVersion(release)
		if err == nil && flavour(release) == flavour(running) && v.GreaterThan(newest) {
			found, newest = release, v
		}
	}
	return found
}

// flavour returns the parts of a kernel's release after its numbers: "cloud-amd64" of
// 6.1.0-40-cloud-amd64.
func flavour(release string) string {
	parts := strings.Split(release, "-")
	i := slices.IndexFunc(parts, func(p string) bool { return p == "" || p[0] > '9' })
	return strings.Join(parts[max(i, 0):], "-")
}
