package patchset

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestUpdatesOfASkippedSourceAreKeptBack(t *testing.T) {
	at := func(url string) api.Content { return api.Content{Origins: []string{url}} }
	j := &Job{Set: &api.PatchSet{
		Indexes: []api.FrozenIndex{{Content: at("http://a.test/dists/noble/InRelease")}, {Content: at("http://a.test/dists/noble-security/InRelease")}},
		Skipped: []api.SkippedSource{{URL: "http://b.test/dists/noble-security/InRelease"}, {URL: "http://vendor.test/dists/noble/InRelease"}},
	}}
	for url, want := range map[string]bool{
		"http://b.test/dists/noble-security/": true, // a mirror that was down at the approval
		"baseos":                              true, // after dnf clean all
		"http://vendor.test/dists/noble/":     false,
		"file:/srv/debs/":                     false,
	} {
		plan := &Plan{Used: []string{"http://b.test/dists/noble/"}, Result: api.PatchResult{Sources: []api.SkippedSource{{URL: url}}}}
		require.Equal(t, want, j.KeepSkipped(plan, api.PatchPackage{Name: "tool", Version: "2", Content: at("http://a.test/pool/tool")}, "1"), url)
	}
}
