package patches

import (
	"net/http"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/web"
)

// ListAgents returns a page of the selected machines that lack patches or whose last scan
// failed, sorted by agent.
func (p *Patches) ListAgents(r *http.Request) (any, error) {
	selector, err := web.SelectorOf(r)
	if err != nil {
		return nil, err
	}
	limit, err := web.PageLimit(r)
	if err != nil {
		return nil, err
	}
	wanted, err := filterOf(r.URL.Query())
	if err != nil {
		return nil, err
	}
	var out []api.PatchAgent
	after := r.URL.Query().Get("after")
	p.each(selector, func(a *api.Agent, inv *api.Inventory, lacks []*state.Patch) {
		if a.ID <= after || len(out) == limit {
			return
		}
		m := api.PatchAgent{Agent: a.ID, Region: a.Region, Outdated: inv.Pending, Security: inv.Security, Reboot: inv.Reboot, Scanned: inv.At, Problem: inv.Problem}
		found := inv.Unknown() // it may lack anything
		for _, u := range lacks {
			if !wanted.matches(inv, u) {
				continue
			}
			m.Since, found = earlier(m.Since, u.Since), true
			if wanted.name != "" {
				m.Installed, m.Candidate = u.Installed, u.Candidate
			}
		}
		if found {
			out = append(out, m)
		}
	})
	return web.NewPage(out, limit, func(a api.PatchAgent) string { return a.Agent }), nil
}
