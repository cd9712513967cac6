package patches

import (
	"net/http"
	"slices"
	"strings"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/web"
)

// ListAgents returns a page of the selected machines that lack patches, cannot see them or
// have to restart, sorted by agent.
func (p *Patches) ListAgents(r *http.Request, selector api.Selector) (any, error) {
	limit, err := web.PageLimit(r)
	if err != nil {
		return nil, err
	}
	ctx := r.Context()
	wanted, err := p.filterOf(ctx, r.URL.Query())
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
		m.Services = inv.Services
		m.Caveat = p.caveat(ctx, inv, lacks)
		found := m.Caveat.Cause.Blind() || m.Caveat.Cause == api.CaveatNoScan // such a machine may lack any patch
		found = found || (m.Caveat.Cause != "" && wanted.name == "" && len(wanted.cves) == 0)
		var fixing []string
		fixed := false
		for _, u := range lacks {
			v := wanted.judge(ctx, inv, u)
			if m.Security += unreported(u, v); !v.matches {
				continue
			}
			m.Since, found = earlier(m.Since, u.Since), true
			if len(wanted.cves) > 0 {
				fixing, fixed = append(fixing, u.Name), fixed || v.fixesWanted
			}
			if wanted.name != "" {
				m.Installed, m.Candidate = u.Installed, u.Candidate
			}
		}
		if installed := wanted.notRunning[a.ID]; len(fixing) == 0 && len(installed) > 0 {
			fixing, fixed, found, m.NotRunning = installed, true, true, true
		}
		if found || isCut(inv, lacks) {
			slices.Sort(fixing)
			m.Fixing, m.NamedAgain = strings.Join(slices.Compact(fixing), ", "), len(fixing) > 0 && !fixed
			out = append(out, m)
		}
	})
	return web.NewPage(out, limit, func(a api.PatchAgent) string { return a.Agent }), nil
}

// isCut reports whether a scan has found more updates than it lists.
func isCut(inv *api.Inventory, lacks []*state.Patch) bool {
	listed := 0
	for _, u := range lacks {
		listed += web.Btoi(!u.New())
	}
	return listed < inv.Pending
}
