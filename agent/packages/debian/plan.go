package debian

import (
	"context"
	"regexp"
	"slices"

	"redflag/agent/packages/dpkg"
	"redflag/api"
	"redflag/internal/distro/kernelname"
	"redflag/internal/distro/sources/pkgversion"
)

// Plan is what apt would do for the upgrade.
type Plan struct {
	Changes []api.PackageChange
	// Download is the number of bytes that remain to be fetched into Dir. Growth is the number by which the installed
	// packages grow, and may be negative.
	Download, Growth int64
	Dir              string
}

var (
	// stockVersion matches the version of a kernel of Debian up to 12, such as 6.1.0-40, and not a board's 6.1.0-rpi7.
	stockVersion = regexp.MustCompile(`^\d+\.\d+\.0-\d+$`)
	// vital matches the packages without which a machine may not boot, or cannot be reached.
	vital = regexp.MustCompile(`^(redflag|openssh-server|systemd-(sysv|boot|resolved)|udev|grub-(pc|efi-amd64|efi-arm64)|` +
		`cryptsetup-initramfs|lvm2|mdadm|ifupdown2?|network-manager|netplan\.io|modemmanager|wpasupplicant|` +
		`ppp|openvpn|wireguard-tools|strongswan-(charon|starter))$`)
	// networkFirmware matches the firmware of network cards, which a new kernel may need in a new version.
	networkFirmware = regexp.MustCompile(`^firmware-(atheros|bnx2x?|brcm80211|iwlwifi|misc-nonfree|realtek)$`)
)

// firstFirmware sorts after the firmware of the old release, and before that of the covered one.
const firstFirmware = "20240101"

// attended has the packages whose upgrade needs an administrator, and why.
var attended = map[string]string{
	"bacula-director": "the new Bacula may take days, and twice the space, to convert its database",
	"dovecot-core":    "the new Dovecot cannot read the old configuration",
	"rabbitmq-server": "the new RabbitMQ cannot take over the old queues",
}

// PlanObstacles returns the reasons against a plan, each with what to do about it. They do not apply to
// an upgrade that has begun.
func (u Upgrade) PlanObstacles(ctx context.Context, p Plan) []string {
	m, err := u.inspect(ctx)
	if err != nil {
		return []string{err.Error()}
	}
	return slices.Concat(m.space(p), p.harms(), m.leftOut(p), m.domainController(p))
}

func (p Plan) installs(name string) bool {
	return slices.ContainsFunc(p.Changes, func(c api.PackageChange) bool { return c.Name == name && c.Version != "" })
}

// isKernel reports whether a package has the image of a kernel.
func isKernel(name string) bool { return kernelname.IsImage(name) && kernelname.VersionOf(name) != "" }

// isStockKernel reports whether a package is a kernel of Debian up to 12, such as 6.1.0-40. A board's own kernel need
// not change with the release.
func isStockKernel(name string) bool {
	return isKernel(name) && stockVersion.MatchString(kernelname.VersionOf(name))
}

// kernels returns the number of kernels that the plan installs.
func (p Plan) kernels() (n int64) {
	for _, c := range p.Changes {
		if c.Version != "" && isKernel(c.Name) {
			n++
		}
	}
	return n
}

// harms finds the changes that a machine without an administrator must not make.
func (p Plan) harms() (reasons []string) {
	for _, c := range p.Changes {
		switch {
		case c.Version == "" && vital.MatchString(c.Name):
			reasons = append(reasons, "apt would remove "+c.Name+", which the machine may need to boot or to be reached: "+
				"remove the pin or the package that conflicts with it, or "+c.Name+" itself if it is unused")
		case c.Installed != "" && attended[c.Name] != "":
			reasons = append(reasons, attended[c.Name]+": remove "+c.Name+" without purging it and install it again afterwards, or upgrade the machine by hand")
		}
	}
	return reasons
}

// leftOut finds the packages that the new release needs, and that the plan lacks.
func (m machine) leftOut(p Plan) (reasons []string) {
	if m.has("base-files") && !p.installs("base-files") {
		return []string{"apt would not upgrade base-files, so the machine would keep its release: check its repositories and pins"}
	}
	hasKernel := slices.ContainsFunc(m.installed, func(x dpkg.Package) bool { return isStockKernel(x.Name) })
	if hasKernel && p.kernels() == 0 && !m.InContainer() {
		reasons = append(reasons, "the machine would get no new kernel: install a metapackage such as linux-image-amd64, or remove Debian's kernels if it boots another")
	}
	needsUnlocking := p.installs("systemd") && len(m.settings("etc/crypttab")) > 0
	if needsUnlocking && !p.installs("systemd-cryptsetup") && !m.has("systemd-cryptsetup") {
		reasons = append(reasons, "the disks in /etc/crypttab need systemd-cryptsetup, which apt would not install: switch APT::Install-Recommends on")
	}
	for _, x := range m.installed {
		outdated := networkFirmware.MatchString(x.Name) && pkgversion.Debian(x.Version, firstFirmware)
		if outdated && !p.installs(x.Name) {
			reasons = append(reasons, x.Name+" would not be upgraded with the kernel: add the component non-free-firmware to Debian's sources")
		}
	}
	return reasons
}
