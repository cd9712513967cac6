// Package debian knows what an upgrade to Debian's next release needs besides apt's plan: whether
// the machine is ready, and how its package sources change. Its checks of the boot path also serve ordinary patch sets.
//
// Only Sources.Switch changes the machine. The package must never install or fetch anything.
package debian

import (
	"errors"

	"redflag/agent/host/system"
	"redflag/agent/packages/dpkg"
	"redflag/internal/distro/sources/debrelease"
)

// Upgrade is the step of one machine from a release to the next.
type Upgrade struct {
	System *system.System
	// Database has the packages in which obstacles are looked for.
	Database dpkg.Database
	// From and To are codenames. From is not read from the machine, whose os-release changes half-way.
	From, To string
}

// covered is the release for which the checks are written.
const covered = debrelease.Covered

// Supported returns an error unless the machine has Debian itself, and the agent knows this step.
func (u Upgrade) Supported() error {
	switch {
	case u.System.Exists("etc/rpi-issue"): // its os-release is Debian's
		return errors.New("the machine has Raspberry Pi OS, whose makers do not support upgrades: install a new image")
	case u.System.Program("pveversion") != "":
		return errors.New("the machine has Proxmox VE: follow its own upgrade guide")
	}
	return debrelease.Check(u.System.Facts().ID, u.From, u.To)
}
