package patches

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/distro/sources/changelog"
	"redflag/node/observed"
	"redflag/node/patching/advisories"
	"redflag/node/replica/replicatest"
	"redflag/node/web"
)

// history is a History in which the machine "unrestarted" has installed the fix of every CVE.
type history struct{}

func (history) NotRunning(context.Context, []string) (map[string][]string, error) {
	return map[string][]string{"unrestarted": {"linux-image"}}, nil
}

func serve(tb testing.TB, logs ...observed.Entry) (*replicatest.Replica, *api.Client) {
	tb.Helper()
	r := replicatest.New(tb)
	store := r.Observed()
	require.NoError(tb, store.Put(tb.Context(), logs...))
	p := New(r.Replica, advisories.New(r.Replica, store), history{})
	return r, replicatest.Serve(tb, map[string]web.Handler{"GET /v1/patches": web.With(web.SelectorOf, p.List), "GET /v1/patches/agents": web.With(web.SelectorOf, p.ListAgents)})
}

func get[T any](t *testing.T, c *api.Client, path string) (out T) {
	t.Helper()
	require.NoError(t, c.Do(t.Context(), http.MethodGet, path, nil, &out))
	return out
}

func names(list api.PatchList) (out []string) {
	for _, p := range list.Items {
		out = append(out, fmt.Sprintf("%s %v→%s %d", p.Package, p.Installed, p.Candidate, p.Agents))
	}
	return out
}

// TestPatches asks the questions of an operator on patch day.
func TestPatches(t *testing.T) {
	r, c := serve(t)
	openssl := func(installed string) api.PackageUpdate {
		return api.PackageUpdate{Name: "openssl", Arch: "amd64", Installed: installed, Candidate: "1:3.0.17-1~deb12u2", Security: true}
	}
	bash := api.PackageUpdate{Name: "bash", Arch: "amd64", Installed: "5.1", Candidate: "5.2", Held: true}
	foreign := bash
	foreign.Arch = "i386"
	kernel := api.PackageUpdate{Name: "linux-image-9", Arch: "amd64", Candidate: "9.1", Auto: true}
	r.Scan("a1", api.Inventory{Manager: "apt", Updates: []api.PackageUpdate{openssl("1:3.0.15-1"), bash, foreign}})
	r.Scan("a2", api.Inventory{Manager: "apt", Reboot: "a new kernel", Updates: []api.PackageUpdate{openssl("1:3.0.16-1"), bash, kernel}})
	r.Scan("a3", api.Inventory{Manager: "apt"})
	r.Scan("a4", api.Inventory{Manager: "dnf", Updates: []api.PackageUpdate{{Name: "openssl", Installed: "1:3.0.9-2.el9", Candidate: "1:3.0.17-1.el9"}}})
	r.Enrol("a5")

	all := get[api.PatchList](t, c, "/v1/patches")
	require.Equal(t, []string{
		"openssl [1:3.0.15-1 1:3.0.16-1]→1:3.0.17-1~deb12u2 2", "bash [5.1]→5.2 2",
		"linux-image-9 []→9.1 1", "openssl [1:3.0.9-2.el9]→1:3.0.17-1.el9 1",
	}, names(all))
	require.Equal(t, 2, all.Items[1].Held)
	require.False(t, all.Items[0].Since.IsZero())
	require.Equal(t, all.Items[0].Since, all.InsecureSince)
	require.Equal(t, []int{5, 4, 3, 2, 1}, []int{all.Agents, all.Scanned, all.Outdated, all.Insecure, all.Reboot})

	var paged []string
	for after := ""; ; {
		page := get[api.PatchList](t, c, "/v1/patches?limit=1&after="+after)
		paged = append(paged, names(page)...)
		if page.Next == "" {
			break
		}
		after = url.QueryEscape(page.Next)
	}
	require.Equal(t, names(all), paged)

	require.Len(t, get[api.PatchList](t, c, "/v1/patches?security=true").Items, 1)
	require.Equal(t, []string{"bash [5.1]→5.2 1"}, names(get[api.PatchList](t, c, "/v1/patches?select=agent:a1"))[1:])
	for below, want := range map[string][]string{
		"3.0.16": {"a1", "a4"}, "3.0.17": {"a1", "a2", "a4"}, "1:3.0.16-1": {"a1", "a4"}, "3.0.10": {"a4"}, "3.0.1": nil,
	} {
		var found []string
		for _, a := range get[web.Page[api.PatchAgent]](t, c, "/v1/patches/agents?package=openssl&below="+below).Items {
			require.NotEmpty(t, a.Installed)
			found = append(found, a.Agent)
		}
		require.Equal(t, want, found, "openssl below %s", below)
	}
	for _, wrong := range []string{"below=1", "package=-x", "package=a&below=$", "after=x", "limit=0", "select=x"} {
		err := c.Do(t.Context(), http.MethodGet, "/v1/patches?"+wrong, nil, nil)
		require.Equal(t, api.CodeInvalid, api.CodeOf(err), wrong)
	}
}

func TestBrokenMachineIsNotUpToDate(t *testing.T) {
	r, c := serve(t)
	r.Scan("a1", api.Inventory{Manager: "apt"})
	r.Scan("a2", api.Inventory{Manager: "apt"})
	r.Scan("a2", api.Inventory{Manager: "apt", Problem: "E: Malformed entry"})
	all := get[api.PatchList](t, c, "/v1/patches")
	require.Equal(t, []int{2, 1, 1}, []int{all.Agents, all.Scanned, all.Unknown})
	listed := get[web.Page[api.PatchAgent]](t, c, "/v1/patches/agents").Items
	require.Len(t, listed, 1)
	require.Equal(t, "E: Malformed entry", listed[0].Problem)
}

// The source is no security source. Version 2 fixes a CVE, and version 3 names it again.
func TestFixOfACVEIsASecurityUpdate(t *testing.T) {
	const cve = "CVE-2026-1001"
	read, unread := strings.Repeat("a", 64), strings.Repeat("b", 64)
	r, c := serve(t, observed.Entry{Key: "changelog/" + read, Value: changelog.Log{
		Revision: 1, Version: "3", SourceVersion: "3", Entries: []changelog.Entry{{Version: "3", CVEs: []string{cve}}, {Version: "2", CVEs: []string{cve}}, {Version: "1"}},
	}})
	lacks := func(agent, name, installed, hash string) {
		r.Scan(agent, api.Inventory{Manager: "apt", Updates: []api.PackageUpdate{{Name: name, Installed: installed, Candidate: "3", URL: "http://deb/" + name, SHA256: hash, Size: 1}}})
	}
	lacks("lacking", "parser", "1", read)
	lacks("fixed", "parser", "2", read)
	lacks("waiting", "other", "1", unread)

	list := get[api.PatchList](t, c, "/v1/patches?security=true")
	require.Equal(t, []string{"parser [1]→3 1"}, names(list))
	require.True(t, list.Items[0].Security)
	require.Equal(t, []int{1, 1}, []int{list.Insecure, list.Unread})
	require.False(t, list.InsecureSince.IsZero())
	require.Empty(t, get[api.PatchList](t, c, "/v1/patches?package=parser").Items[0].NamedAgain)

	list = get[api.PatchList](t, c, "/v1/patches?select=agent:fixed")
	require.False(t, list.Items[0].Security)
	require.Equal(t, []string{cve}, list.Items[0].NamedAgain)
	require.Zero(t, list.Insecure)

	var agents []string
	for _, a := range get[web.Page[api.PatchAgent]](t, c, "/v1/patches/agents?cve="+cve).Items {
		agents = append(agents, fmt.Sprint(a.Agent, " ", a.Security, " ", a.NamedAgain))
	}
	require.Equal(t, []string{"fixed 0 true", "lacking 1 false"}, agents)

	r.Scan("marked", api.Inventory{Manager: "apt", Updates: []api.PackageUpdate{
		{Name: "marked", Installed: "1", Candidate: "3", Security: true, URL: "http://deb/marked", SHA256: strings.Repeat("c", 64), Size: 1},
	}})
	require.Equal(t, 1, get[api.PatchList](t, c, "/v1/patches?security=true").Unread, "its changelog cannot change the result")
	require.Equal(t, 2, get[api.PatchList](t, c, "/v1/patches?security=true&cve="+cve).Unread)
}

func TestFixThatIsNotRunningLeavesAMachineAffected(t *testing.T) {
	r, c := serve(t)
	r.Scan("unrestarted", api.Inventory{Manager: "apt", Reboot: "a new kernel"})
	r.Scan("restarted", api.Inventory{Manager: "apt"})
	list := get[api.PatchList](t, c, "/v1/patches?cve=CVE-2026-1001")
	require.Equal(t, []int{1, 1}, []int{list.NotRunning, list.RestartOnly})
	listed := get[web.Page[api.PatchAgent]](t, c, "/v1/patches/agents?cve=CVE-2026-1001").Items
	require.Len(t, listed, 1)
	require.Equal(t, []any{"unrestarted", "linux-image", true}, []any{listed[0].Agent, listed[0].Fixing, listed[0].NotRunning})
}
