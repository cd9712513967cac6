package waits

import (
	"slices"

	"redflag/api"
)

// HasNewWindows reports whether a list has a window on a date, after a monthly day or in a machine's zone.
func HasNewWindows(all []api.Window) bool {
	return slices.ContainsFunc(all, func(w api.Window) bool { return w.Date != "" || w.After != 0 || isLocal(w) })
}
