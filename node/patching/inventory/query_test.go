package inventory

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/replica/replicatest"
	"redflag/node/web"
)

// serve enrols machines with these lists, and returns a function that answers a query with the
// matching machines and the first page of packages.
func serve(t *testing.T, r *replicatest.Replica, lists map[string]api.PackageLines) func(query string) (string, api.PackageList) {
	t.Helper()
	inv := New(r.Replica, r.Observed(), func(int64) bool { return false })
	for agent, lines := range lists {
		r.Enrol(agent)
		slices.Sort(lines)
		_, err := inv.receive(t.Context(), agent, lines.Report(nil))
		require.NoError(t, err)
	}
	inv = inv.restart(t)
	c := replicatest.Serve(t, map[string]web.Handler{"GET /packages": inv.List, "GET /agents": inv.ListAgents})
	return func(query string) (_ string, list api.PackageList) {
		var page web.Page[api.PackageAgent]
		require.NoError(t, c.Do(t.Context(), http.MethodGet, "/agents?"+query, nil, &page))
		require.NoError(t, c.Do(t.Context(), http.MethodGet, "/packages?"+query, nil, &list))
		require.Len(t, page.Items, list.Matching, query)
		var agents []string
		for _, a := range page.Items {
			agents = append(agents, a.Agent)
		}
		return strings.Join(agents, " "), list
	}
}

func TestSourceHasItsOwnVersion(t *testing.T) {
	const mapper = "libmapper 2:1.02.185-2 all volumes deb"
	ask := serve(t, replicatest.New(t), map[string]api.PackageLines{
		"new":   {mapper, "libmapper=2:1.02.185-2 2.03.16-2  volumes source", "sed 4.9-1 all  deb"},
		"other": {mapper, "libmapper=2:1.02.185-2 2.03.11-1  volumes source"},
		"old":   {mapper},
		"rpm":   {"mapper 9:1.02.197-2 x86_64 lvm2 rpm", "mapper=9:1.02.197-2 2.03.23-2  lvm2 source"},
	})
	for query, want := range map[string]string{
		"source=volumes&version=2.03.16": "new", "source=volumes&below=2.03.16": "old other", "source=volumes&version=1.02": "old",
		"name=libmapper&version=1.02": "new old other", "version=2.03.16": "", "source=sed&version=4.9": "new",
		"source=lvm2&version=9:2.03.23": "rpm", "source=lvm2&below=9:2.03.23": "", "source=lvm2&below=2.03.24": "rpm",
	} {
		got, _ := ask(query)
		require.Equal(t, want, got, query)
	}
	_, list := ask("source=volumes&version=2.03.16")
	require.Equal(t, "2.03.16-2", list.Items[0].SourceVersion)
	require.Equal(t, map[string]int{noSourceVersion: 1}, list.Incomplete)
	_, list = ask("source=volumes")
	require.Equal(t, map[string]int{}, list.Incomplete, "empty, and not missing as in the answer of an earlier node")
	_, list = ask("")
	require.Len(t, list.Items, 3, "the entries of sources are not packages")
}

func TestAnswerCountsWhatItCannotSee(t *testing.T) {
	var full api.PackageLines
	for i := range api.MaxPackages {
		full = append(full, fmt.Sprintf("p%d 1   deb", i))
	}
	r := replicatest.New(t)
	ask := serve(t, r, map[string]api.PackageLines{
		"odd": {"app 1   payload"}, "full": full, "unscanned": {"sed 1   deb"}, "many": {"docker.io/library/nginx:1.27 sha256:1   image"}, "pinned": {"docker.io/library/nginx sha256:2   image"},
	})
	r.Enrol("silent")
	for agent, images := range map[string]int{"full": 0, "many": api.MaxImages + 1, "pinned": 1, "odd": 0} {
		scan := &api.Inventory{At: time.Now().UTC(), Manager: "apt", Images: make([]api.MachineImage, images)}
		if agent == "odd" {
			scan.Manager, scan.ImagesUnknown = "", true
		}
		command := api.CommandID("scan-"+agent, agent)
		r.Must(state.TypeCreateRollout, state.CreateRollout{ID: "scan-" + agent, Kind: api.KindScan, Selector: api.Selector{Agents: []string{agent}}})
		r.Must(state.TypeLease, state.Lease{AgentID: agent, CommandIDs: []string{command}, NodeID: r.ID, Duration: time.Minute})
		report := api.Report{ID: "done", CommandID: command, State: api.StateSucceeded, Inventory: scan}
		r.Must(state.TypeReports, state.Reports{Agents: []state.AgentReports{{AgentID: agent, Reports: []api.Report{report}}}})
	}
	for query, want := range map[string]map[string]int{
		"name=nginx":                     {notScanned: 3, noManager: 1, cut: 2},
		"name=nginx&version=1.27":        {notScanned: 3, noManager: 1, cut: 2, noTag: 1},
		"name=nginx&version=sha256:2":    {notScanned: 3, noManager: 1, cut: 2},
		"name=sed&kind=deb":              {noManager: 1, cut: 1},
		"name=nginx&select=agent:pinned": {},
	} {
		_, list := ask(query)
		require.Equal(t, want, list.Incomplete, query)
	}
}
