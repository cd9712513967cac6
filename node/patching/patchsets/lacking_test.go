package patchsets

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/sources/changelog"
	"redflag/node/observed"
	"redflag/node/patching/advisories"
	"redflag/node/replica/replicatest"
)

func TestDraftKnowsWhatChangelogsSay(t *testing.T) {
	r := replicatest.New(t)
	store := r.Observed()
	inv, cves := api.Inventory{Manager: "apt"}, []string{"CVE-2026-1001"}
	for name, entries := range map[string][]changelog.Entry{
		"a-fix":   {{Version: "2", CVEs: cves}, {Version: "1"}},
		"b-again": {{Version: "2", CVEs: cves}, {Version: "1", CVEs: cves}},
		"c-blank": nil,
	} {
		hash := strings.Repeat(name[:1], 64)
		inv.Updates = append(inv.Updates, api.PackageUpdate{Name: name, Installed: "1", Candidate: "2", URL: "http://deb/" + name, SHA256: hash, Size: 1})
		require.NoError(t, store.Put(t.Context(), observed.Entry{Key: "changelog/" + hash, Value: changelog.Log{Version: "2", SourceVersion: "2", Entries: entries}}))
	}
	r.Scan("m1", inv)
	p := &PatchSets{Config: Config{Replica: r.Replica, Advisories: advisories.New(r.Replica, store)}}
	var got [][3]bool
	for _, u := range p.lacking(t.Context(), api.Selector{All: true}).sorted() {
		got = append(got, [3]bool{u.Security, u.FixesCVE, u.unsure})
	}
	require.Equal(t, [][3]bool{{true, true, false}, {}, {false, false, true}}, got)
}
