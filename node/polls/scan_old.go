package polls

import (
	"redflag/api"
	"redflag/internal/base/secreturl"
	"redflag/internal/distro/sources"
)

// dropSecrets removes the tokens of repositories, which agents up to 1fa3513 report. inv may be nil.
func dropSecrets(inv *api.Inventory) {
	if inv == nil {
		return
	}
	inv.Problem = secreturl.Redact(inv.Problem)
	for i := range inv.Indexes {
		inv.Indexes[i].URL = sources.WithoutQuery(inv.Indexes[i].URL)
	}
}
