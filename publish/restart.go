package publish

import (
	"slices"
	"strings"

	"redflag/api"
)

// warnOfOldProcess warns of each check of a unit that nothing restarts. Only a file and an archive have no scripts for that.
func (p *Publisher) warnOfOldProcess(how *api.Install) {
	if how == nil || (how.Kind() != api.InstallFile && how.Kind() != api.InstallArchive) {
		return
	}
	for _, c := range how.Checks {
		isChecked := func(unit string) bool {
			return strings.TrimSuffix(unit, ".service") == strings.TrimSuffix(c.Target, ".service")
		}
		if c.Kind == api.CheckUnit && !slices.ContainsFunc(how.Restart, isChecked) {
			p.warn("nothing restarts "+c.Target+", so its check sees only the old process",
				"if the service runs this payload, publish it with --restart "+c.Target)
		}
	}
}
