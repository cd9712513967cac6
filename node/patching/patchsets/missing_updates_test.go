package patchsets

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/distro/sources"
	"redflag/internal/distro/sources/changelog"
	"redflag/node/observed"
	"redflag/node/patching/advisories"
	"redflag/node/replica/replicatest"
)

func TestDraftKnowsWhatChangelogsSay(t *testing.T) {
	r := replicatest.New(t)
	store := r.Observed()
	const index = "http://deb/dists/stable/InRelease"
	inv, cves := api.Inventory{Manager: "apt", Indexes: []api.PackageIndex{{URL: index}}}, []string{"CVE-2026-1001"}
	for name, entries := range map[string][]changelog.Entry{
		"a-fix":   {{Version: "2", CVEs: cves}, {Version: "1"}},
		"b-again": {{Version: "2", CVEs: cves}, {Version: "1", CVEs: cves}},
		"c-blank": nil,
	} {
		hash := strings.Repeat(name[:1], 64)
		inv.Updates = append(inv.Updates, api.PackageUpdate{Name: name, Installed: "1", Candidate: "2", URL: "http://deb/" + name, SHA256: hash, Size: 1})
		require.NoError(t, store.Put(t.Context(), observed.Entry{Key: "changelog/" + hash, Value: changelog.Log{Revision: 1, Version: "2", SourceVersion: "2", Entries: entries}}))
	}
	r.Scan("m1", inv)
	const lab = "http://a-lab/dists/stable/InRelease" // its build of b-again has the changelog of a-fix
	own := api.PackageUpdate{Name: "b-again", Installed: "1", Candidate: "2", URL: "http://a-lab/b", SHA256: strings.Repeat("a", 64), Size: 1}
	r.Scan("lab", api.Inventory{Manager: "apt", Indexes: []api.PackageIndex{{URL: lab}, {URL: index}}, Updates: []api.PackageUpdate{own}})
	p := &PatchSets{Config: Config{Replica: r.Replica, Advisories: advisories.New(r.Replica, store)}}
	lacks := p.missingUpdates(api.Selector{All: true}, nil)
	lacks.offer(lab, sources.Offer{Name: own.Name, Version: "2", File: api.Content{SHA256: own.SHA256}})
	for _, u := range inv.Updates {
		lacks.offer(index, sources.Offer{Name: u.Name, Version: "2", File: api.Content{SHA256: u.SHA256}})
	}
	lacks.judge(t.Context(), p.Advisories, nil)
	var got [][3]bool
	for _, u := range lacks.sorted() {
		got = append(got, [3]bool{u.Security, u.FixesCVE, u.unsure})
	}
	require.Equal(t, [][3]bool{{true, true, false}, {false, false, true}, {false, false, true}}, got)

	blank := lacks.sorted()[2]
	lacks.judge(t.Context(), p.Advisories, []string{"a-lab"})
	require.False(t, blank.Security || blank.SecuritySource)
	lacks.judge(t.Context(), p.Advisories, []string{"deb"})
	require.True(t, blank.Security && blank.SecuritySource)
}

func TestEachVariantKeepsItsFile(t *testing.T) {
	const index = "http://deb/dists/stable/InRelease"
	lacks := &missingUpdates{sources: map[string]*source{}, updates: map[string]*update{}, groups: map[string]*group{}}
	lacks.add("m1", "eu", &api.Inventory{Manager: "apt", Indexes: []api.PackageIndex{{URL: index}}},
		[]*state.Patch{{PackageUpdate: api.PackageUpdate{Name: "web", Arch: "amd64", Installed: "1", Candidate: "2"}}})
	files := []api.Content{{SHA256: strings.Repeat("a", 64)}, {SHA256: strings.Repeat("b", 64)}}
	for i, variant := range []string{"", "amd64v3"} {
		lacks.offer(index, sources.Offer{Name: "web", Arch: "amd64", Version: "2", Variant: variant, File: files[i]})
	}
	require.Equal(t, files, lacks.sorted()[0].files())
	require.False(t, lacks.sorted()[0].unsure)
}
