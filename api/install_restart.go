package api

import (
	"regexp"
	"slices"
)

var (
	// otherUnit matches the units that are no services. Some targets reboot the machine.
	otherUnit = regexp.MustCompile(`\.(target|socket|timer|path|mount|automount|swap|device|slice|scope)$`)
	// endsInstall matches the services whose restart would end the agent in the middle of an install.
	endsInstall = regexp.MustCompile(`^(redflag-agent|systemd-(reboot|soft-reboot|poweroff|halt|kexec|exit))(\.service)?$`)
)

func (i *Install) validateRestart() error {
	if len(i.Restart) == 0 {
		return nil
	}
	if !slices.Contains([]InstallType{InstallFile, InstallArchive, InstallDeb, InstallExec}, i.Kind()) {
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
