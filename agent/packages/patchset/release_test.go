package patchset

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestUpdateOfAnotherReleaseIsNotKeptBack(t *testing.T) {
	const stable = "http://deb.example.org/debian/dists/stable/"
	at := func(url string) api.Content { return api.Content{Origins: []string{url}} }
	vendor := api.FrozenIndex{Content: at("http://vendor.example.org/InRelease")}
	j := &Job{Set: &api.PatchSet{Indexes: []api.FrozenIndex{vendor, {Content: at(stable + "InRelease"), Releases: []string{"debian 13"}}}}}
	j.LimitTo("debian 12")
	require.Equal(t, []api.FrozenIndex{vendor}, j.Frozen().Indexes)
	require.Equal(t, "it is approved only for debian 13, and the machine has debian 12", j.NotFrozen(stable))
	plan := &Plan{Result: api.PatchResult{Sources: []api.SkippedSource{{URL: stable}}}}
	require.False(t, j.KeepSkipped(plan, api.PatchPackage{Name: "libc6", Content: at("http://deb.example.org/debian/pool/libc6.deb")}, "2.36"))
}
