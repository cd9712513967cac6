package health

import (
	"net/http"
	"net/netip"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/web"
)

// warnOfFirstKey tells an operator on another computer that the first node still has an admin's key. An operator
// on the node itself has a key there anyway. It is no check, whose warning would change the exit code of scripts.
func (mon *Monitor) warnOfFirstKey(r *http.Request) {
	founder, _ := mon.replica.State().Operator(api.Founder)
	if from, err := netip.ParseAddrPort(r.RemoteAddr); err == nil && !from.Addr().IsLoopback() && state.HasFirstKey(&founder.Operator) {
		web.Warn(r.Context(), "whoever steals the first node or its backup is admin, with the key in its operator.json: "+
			"replace that key with redflag operator renew, on your computer and with your copy of the file")
	}
}
