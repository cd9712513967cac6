//go:build linux

package dashboard

import (
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// manySites returns the next day of 2,000 sites with 50 machines each.
func manySites(now time.Time) api.Upcoming {
	u := api.Upcoming{From: now, Until: now.Add(24 * time.Hour)}
	failed := api.PolicyReport{Selector: api.Selector{All: true}, Next: []time.Time{u.Until}, Failure: api.PolicyProblem{Message: "the canary is gone"}}
	paused := api.PolicyStatus{Name: "browsers", LastRun: now, Pause: &api.PolicyPause{By: "founder", Reason: "stocktaking", Since: now}}
	paused.PolicyReport = api.PolicyReport{Selector: api.Selector{All: true}, Next: []time.Time{u.Until}}
	u.Policies = []api.PolicyStatus{{Name: "monthly", LastRun: now, PolicyReport: failed}, paused}
	for i := range 2000 {
		c := api.UpcomingChange{
			At: now, Site: fmt.Sprintf("shop-%04d", i), Rollout: "r-1", Kind: api.KindInstall, Artifact: "patches", Version: "2027.01", Restarts: api.RebootIfNeeded,
		}
		for n := range 50 {
			c.Agents = append(c.Agents, fmt.Sprintf("till-%04d-%02d", i, n))
		}
		switch {
		case i < 5:
			c.At, c.Wait = time.Time{}, &api.Wait{Code: "turn", Reason: "a machine of " + c.Site + " has failed", EndsBy: api.EndsByPerson}
			u.Stopped = append(u.Stopped, c)
			continue
		case i >= 100:
			c.At, c.DependsOn = now.Truncate(time.Hour).Add(time.Duration(3+i/400*3)*time.Hour), []string{"download", "turn"}
			c.Wait = &api.Wait{Code: "window", Reason: "the window is closed", EndsBy: api.EndsByTime, NotBefore: c.At}
		}
		u.Changes = append(u.Changes, c)
	}
	return u
}

// plansForManySites gives the page Upcoming the answer of a large fleet. The page stays short, and finds one site.
func (b *browser) plansForManySites() {
	answer, err := json.Marshal(manySites(time.Now()))
	require.NoError(b.t, err)
	b.open("/rollouts")
	b.settled()
	b.eval(`(real => window.fetch = (path, init) => path.startsWith("/v1/upcoming") ? Promise.resolve(new Response(` + strconv.Quote(string(answer)) + `)) : real(path, init))(fetch)`)
	b.click("Upcoming")
	b.see("on 20,000 machines in 400 sites")
	b.see("not before")
	b.see("under way")
	b.see("the canary is gone")
	b.see("paused by founder")
	b.click("Show machines")
	b.see("a machine of shop-0004 has failed")
	b.until("the page is short", `document.querySelectorAll("main *").length < 2000`)
	b.shoot("upcoming-many")
	b.fill("Find a site or a machine", "shop-1234")
	b.see("on 50 machines in 1 site")
	b.see("till-1234-00")
}
