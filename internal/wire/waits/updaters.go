package waits

import "strings"

// Snapd is the last entry of api.Inventory.SelfUpgrades on a machine whose snaps update by themselves.
const Snapd = "snapd"

// StopUpdater says how to stop one of the programs in api.Inventory.SelfUpgrades, on the machine.
func StopUpdater(name string) string {
	if name == Snapd {
		return "run snap refresh --hold, and update the snaps by hand, because RedFlag does not"
	}
	return "repeat the enrolment command with --no-auto-updates"
}

// Updaters splits api.Inventory.SelfUpgrades.
func Updaters(selfUpgrades string) []string {
	if selfUpgrades == "" {
		return nil
	}
	return strings.Split(selfUpgrades, ", ")
}
