package deltaproto

import (
	"time"

	"redflag/api"
)

// Choice has the facts by which a machine chooses between a delta and the whole file. Agents decide with it, and
// nodes use it to predict the price of a rollout.
type Choice struct {
	Mode    string  // api.SettingAgentDeltas
	Metered bool    // the link is metered, the site has an allowance, or a node fetches for it on demand
	Speed   float64 // of the link, in bytes per second
}

// Pays reports whether the machine should rebuild a file of size bytes in order to save some of them. The rebuild takes
// perMB for each MB of the file.
func (c Choice) Pays(size, saving int64, perMB time.Duration) bool {
	if c.Mode == api.DeltasNever {
		return false
	}
	return c.Mode == api.DeltasAlways || c.Metered || float64(saving) >= c.Speed*perMB.Seconds()*float64(size)/1e6
}
