package api

import (
	"regexp"
	"slices"
	"strings"
)

var (
	// otherUnit matches the units that are no services. Some targets reboot the machine.
	otherUnit = regexp.MustCompile(`\.(target|socket|timer|path|mount|automount|swap|device|slice|scope)$`)
	// endsInstall matches the services whose restart would end the agent in the middle of an install.
	endsInstall = regexp.MustCompile(`^(redflag-agent|systemd-(reboot|soft-reboot|poweroff|halt|kexec|exit))(\.service)?$`)
	// vital matches the services that no check restarts, because sessions, containers, the network or a cluster would end
	// with them. Windows ignores the case of names.
	vital = regexp.MustCompile(`(?i)^(redflag-(agent|node)|dbus(-broker)?|systemd-(logind|networkd)|networking|NetworkManager|display-manager|gdm3?|sddm|lightdm|docker|containerd)(\.service)?$`)
)

// restartTypes are the types that take Install.Restart.
var restartTypes = []InstallType{InstallFile, InstallArchive, InstallDeb, InstallExec}

// CheckedServices returns the services that the checks of the kind CheckUnit name. It leaves out those that the machine
// cannot do without, such as the agent's, and units that are no services, such as timers.
func CheckedServices(checks []HealthCheck) (names []string) {
	for _, c := range checks {
		if c.Kind == CheckUnit && !otherUnit.MatchString(c.Target) && !endsInstall.MatchString(c.Target) && !vital.MatchString(c.Target) {
			names = addService(names, c.Target)
		}
	}
	return names
}

// addService appends a service to names, unless they have it with or without ".service".
func addService(names []string, name string) []string {
	short := strings.TrimSuffix(name, ".service")
	if slices.Contains(names, short) || slices.Contains(names, short+".service") {
		return names
	}
	return append(names, name)
}

// Services returns the services that a machine restarts whenever it switches to this version. A nil Install has none.
func (i *Install) Services() (names []string) {
	if i == nil {
		return nil
	}
	all := i.Restart
	if i.RestartChecked && i.changesChecked() {
		all = slices.Concat(all, CheckedServices(i.Checks))
	}
	for _, name := range all {
		names = addService(names, name)
	}
	return names
}

// changesChecked reports whether the checked services count as running the payload. The agent itself and containers
// (Images) run in none of them. A system image reboots the machine, and a Windows installer looks after its services.
// For a patch set, the machine finds out what has changed.
func (i *Install) changesChecked() bool {
	return len(i.Images) == 0 && (slices.Contains(restartTypes, i.Kind()) || i.Kind() == InstallModule)
}

// WithRestartOfChecked returns a copy with RestartChecked, or i itself if it checks no service.
func (i *Install) WithRestartOfChecked() *Install {
	if i == nil || len(CheckedServices(i.Checks)) == 0 {
		return i
	}
	out := *i
	out.RestartChecked = true
	if !i.changesChecked() || !slices.Contains(restartTypes, i.Kind()) {
		return &out
	}
	// An agent that does not know RestartChecked follows Restart, but refuses it without systemd. Only systemd has
	// names with ".service". Another name ends the list, to keep the order of the restarts.
	out.Restart = slices.Clone(i.Restart)
	for _, name := range CheckedServices(i.Checks) {
		if !strings.HasSuffix(name, ".service") || len(out.Restart) >= maxChecks {
			break
		}
		out.Restart = addService(out.Restart, name)
	}
	return &out
}

func (i *Install) validateRestart() error {
	if len(i.Restart) == 0 {
		return nil
	}
	if !slices.Contains(restartTypes, i.Kind()) {
		return Errorf(CodeInvalid, "a payload of type %s takes no --restart", i.Kind()).WithHint("leave it out: it is for --type file, archive, deb and exec")
	}
	if len(i.Restart) > maxChecks {
		return Errorf(CodeInvalid, "an install restarts at most %d services", maxChecks)
	}
	for _, unit := range i.Restart {
		if !unitName.MatchString(unit) || otherUnit.MatchString(unit) {
			return Errorf(CodeInvalid, "%.160q is not the name of a service", unit).WithHint("write --restart shop.service")
		}
		if endsInstall.MatchString(unit) {
			return Errorf(CodeInvalid, "an install cannot restart %s, because that would end the agent", unit).
				WithHint("to reboot machines, use redflag agents reboot")
		}
	}
	return nil
}
