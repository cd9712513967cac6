package agents

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/web"
)

// Search and order apply to the whole fleet, however small the pages are.
func TestSearchAndSort(t *testing.T) {
	r, seen, client := serve(t)
	r.Enrol("new")
	for id, inv := range map[string]api.Inventory{
		"Till-1": {OS: api.OSFacts{Name: "Ubuntu 24.04"}, Pending: 100, Updates: []api.PackageUpdate{{Name: "bash"}}},
		"till-2": {OS: api.OSFacts{Name: "Debian GNU/Linux 12"}, Pending: 9},
		"web-1":  {OS: api.OSFacts{Name: "Debian GNU/Linux 12"}, Pending: 1, Security: 1},
		"web-2":  {OS: api.OSFacts{Name: "openSUSE Leap"}},
	} {
		r.Enrol(id)
		done := api.Report{ID: "done", CommandID: api.CommandID(id, id), State: api.StateSucceeded, Inventory: &inv}
		r.Must(state.TypeCreateRollout, state.CreateRollout{ID: id, Kind: api.KindScan, Selector: api.Selector{Agents: []string{id}}})
		r.Must(state.TypeLease, state.Lease{AgentID: id, CommandIDs: []string{done.CommandID}, NodeID: r.ID, Duration: time.Minute})
		r.Must(state.TypeReports, state.Reports{Agents: []state.AgentReports{{AgentID: id, Reports: []api.Report{done}}}})
	}
	seen.Put(&api.Presence{AgentID: "Till-1", Activity: api.ActivityIdle, LastPoll: time.Now()})
	seen.Put(&api.Presence{AgentID: "till-2", Activity: api.ActivityFailing, LastPoll: time.Now()})
	get := func(query string) (page web.Page[api.Agent], err error) {
		err = client.Do(t.Context(), http.MethodGet, "/v1/agents?limit=1&"+strings.ReplaceAll(query, " ", "+"), nil, &page)
		return page, err
	}
	for query, want := range map[string]string{
		"search=TIL":               "Till-1 till-2",
		"search=2 eb":              "web-2",
		"sort=-id":                 "web-2 web-1 till-2 new Till-1",
		"sort=-region":             "Till-1 new till-2 web-1 web-2",
		"sort=system":              "new till-2 web-1 web-2 Till-1",
		"sort=-updates":            "web-1 Till-1 till-2 web-2 new",
		"sort=activity":            "new web-1 web-2 till-2 Till-1",
		"sort=updates&search=till": "till-2 Till-1",
	} {
		var ids []string
		for after, more := "", true; more; more = after != "" {
			page, err := get(query + "&after=" + after)
			require.NoError(t, err)
			for _, a := range page.Items {
				require.Nil(t, a.Inventory)
				ids = append(ids, a.ID)
			}
			after = page.Next
		}
		require.Equal(t, want, strings.Join(ids, " "), query)
	}
	page, err := get("scan=true")
	require.NoError(t, err)
	require.Equal(t, 100, page.Items[0].Inventory.Pending)
	require.Empty(t, page.Items[0].Inventory.Updates)
	for _, bad := range []string{"sort=colour", "sort=-", "sort=region&after=web-1"} {
		_, err := get(bad)
		require.Equal(t, api.CodeInvalid, api.CodeOf(err), bad)
	}
}
