package inventory

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/testing/testwait"
	"redflag/node/replica/replicatest"
	"redflag/node/web"
)

func (inv *Inventory) restart(t *testing.T) *Inventory {
	t.Helper()
	next := New(inv.replica, inv.store, inv.copied)
	require.NoError(t, next.Load(t.Context()))
	return next
}

func TestInventory(t *testing.T) {
	r := replicatest.New(t)
	for _, agent := range []string{"a1", "a2", "a3", "silent"} {
		r.Enrol(agent)
	}
	inv := New(r.Replica, r.Observed(), func(int64) bool { return false })
	stored := func(agent string, report api.PackageReport) bool {
		receipt, err := inv.receive(t.Context(), agent, report)
		require.NoError(t, err)
		return receipt.Stored
	}
	bad := api.PackageLines{"liblzma5 5.6.1-1 amd64 xz-utils deb", "shop 1.4.0   payload", "xz-utils 5.6.1-1 amd64  deb"}
	good := api.PackageLines{"docker.io/library/nginx:1.27 sha256:abc1   image", "shop 1.4.0   payload", "xz-utils 5.6.10-1 amd64  deb"}
	require.False(t, stored("a1", api.PackageReport{Digest: bad.Digest()}))
	require.False(t, stored("a1", good.Report(bad)))
	require.True(t, stored("a1", bad.Report(nil)))
	inv = inv.restart(t) // with a second dictionary
	require.True(t, stored("a2", api.PackageReport{Digest: bad.Digest()}))
	require.True(t, stored("a3", good.Report(bad)))

	c := replicatest.Serve(t, map[string]web.Handler{"GET /packages": inv.List, "GET /agents": inv.ListAgents})
	for query, want := range map[string]string{
		"name=xz-utils&version=5.6.1": "a1 a2", "source=xz-utils&name=LIB*": "a1 a2", "name=xz-utils&below=5.6.2": "a1 a2", "name=xz": "",
		"kind=payload": "a1 a2 a3", "select=agent:a2": "a2", "name=nginx&version=1.27": "a3", "version=sha256:abc": "a3", "name=docker.io/*": "a3",
	} {
		q, _ := url.ParseQuery(query + "&limit=1")
		found, err := api.List[api.PackageAgent](t.Context(), c, "/agents", q, 0)
		require.NoError(t, err)
		var agents []string
		for _, a := range found {
			agents = append(agents, a.Agent)
		}
		require.Equal(t, want, strings.Join(agents, " "), query)
	}
	var list api.PackageList
	require.NoError(t, c.Do(t.Context(), http.MethodGet, "/packages?source=xz-utils&version=5.6.1", nil, &list))
	require.Equal(t, []int{4, 3, 2, 2, 2}, []int{list.Agents, list.Reported, list.Matching, len(list.Items), list.Items[0].Agents})
	paged, err := api.List[api.PackageUse](t.Context(), c, "/packages", url.Values{"limit": {"2"}}, 0)
	require.NoError(t, err)
	require.Len(t, paged, 5)
	for _, wrong := range []string{"kind=snap", "name=[", "version=5.*", "below=x", "after=x"} {
		require.Equal(t, api.CodeInvalid, api.CodeOf(c.Do(t.Context(), http.MethodGet, "/packages?"+wrong, nil, nil)), wrong)
	}

	require.True(t, stored("a1", good.Report(bad)))
	require.True(t, stored("gone", bad.Report(nil)))
	require.NoError(t, inv.Expire(t.Context(), time.Now().AddDate(1, 0, 0)))
	inv = inv.restart(t)
	require.Len(t, inv.dictionaries, 1)
	require.Len(t, inv.lists, 3)
	require.Equal(t, "5.6.10-1", inv.Newest("a1", "xz-utils", "amd64"))
}

func TestNewMachineDoesNotInheritTheList(t *testing.T) {
	t.Parallel()
	r := replicatest.New(t)
	r.Enrol("a1")
	inv := New(r.Replica, r.Observed(), func(int64) bool { return false })
	report := func(version string) {
		_, err := inv.receive(t.Context(), "a1", api.PackageLines{"curl " + version + " amd64  deb"}.Report(nil))
		require.NoError(t, err)
	}
	report("1")
	report("2")
	stored := time.Now()
	require.Eventually(t, func() bool { return time.Since(stored) > time.Millisecond }, testwait.Patience, time.Millisecond)
	r.Must(state.TypeRevokeAgent, state.RevokeAgent{ID: "a1"})
	r.EnrolAgain("a1")
	require.Empty(t, inv.Newest("a1", "curl", "amd64"))
	report("7")
	require.Equal(t, "7", inv.Newest("a1", "curl", "amd64"))
	report("8")
	changes, _, err := inv.Changes(t.Context(), "a1")
	require.NoError(t, err)
	require.Len(t, changes, 2, "nobody has updated 2 to 7")
	require.False(t, changes[1].Incomplete)
}

func FuzzNumbers(f *testing.F) {
	f.Add([]byte(newNumbers([]int{0, 1, 2, 7, 300, 301})))
	f.Fuzz(func(t *testing.T, b []byte) {
		positions := slices.Collect(numbers(b).below(1000))
		require.Equal(t, positions, slices.Collect(newNumbers(slices.Clone(positions)).below(1000)))
	})
}

func TestVersionsThatBeginWithV(t *testing.T) {
	t.Parallel()
	for raw, want := range map[string]bool{"below=1.10": true, "below=v1.10": true, "below=1.9.0": false, "version=1.9": true, "version=v1.9.0": true, "version=1.8": false} {
		q, err := queryOf(&http.Request{URL: &url.URL{RawQuery: raw}})
		require.NoError(t, err)
		require.Equal(t, want, q.matchesVersion(api.PackageImage, tagOf("example.org/app:v1.9.0")), raw)
	}
}
