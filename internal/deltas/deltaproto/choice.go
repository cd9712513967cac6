package deltaproto

import (
	"time"

	"redflag/api"
)

// Choice has the facts by which a machine chooses between a delta and the whole file. Agents decide with it, and
// nodes use it to predict the price of a rollout.
type Choice struct {
	Mode       string  // api.SettingAgentDeltas
	NodeInside bool    // the machine's site has a node
	Metered    bool    // the link is metered, or the site has an allowance
	Speed      float64 // of the link, in bytes per second
}

// Pays reports whether the machine should rebuild a file of size bytes in order to save some of them. The rebuild takes
// perMB for each MB of the file.
func (c Choice) Pays(size, saving int64, perMB time.Duration) bool {
	if c.Mode == api.DeltasNever || c.NodeInside { // the node would fetch the whole file before anybody has paid for it
		return false
	}
	return c.Mode == api.DeltasAlways || c.Metered || float64(saving) >= c.Speed*perMB.Seconds()*float64(size)/1e6
}
