package rpm

import (
	"slices"

	"redflag/api"
)

// AddKept appends to updates those of all that are about other packages, unless cause returns "" for them.
func AddKept(updates, all []api.PackageUpdate, cause func(api.PackageUpdate) api.KeptCause) []api.PackageUpdate {
	for _, u := range all {
		if slices.ContainsFunc(updates, func(o api.PackageUpdate) bool { return o.Name == u.Name && o.Arch == u.Arch }) {
			continue
		}
		if u.Kept = cause(u); u.Kept != "" {
			u.Held = u.Kept == api.KeptHold
			updates = append(updates, u)
		}
	}
	return updates
}
