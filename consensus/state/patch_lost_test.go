package state

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestMachineLacksASetAgainWhenItsPackagesGoBack(t *testing.T) {
	r := held(t, 1)
	scans := func(fingerprint string, outdated ...string) {
		inv := api.Inventory{At: r.now, Manager: "apt", Fingerprint: fingerprint}
		for _, name := range outdated {
			inv.Updates = append(inv.Updates, api.PackageUpdate{Name: name, Arch: "amd64", Installed: "1", Candidate: "2"})
		}
		r.must(scheduled(agentName(0), inv))
	}
	lacks := func() []api.Desired {
		return r.DesiredVersions(agentName(0), []api.Installed{{Name: api.PatchesArtifact, Version: "a", SHA256: "its hash"}}, true)
	}
	scans("old", "web", "refused")
	r.rollsOutSet("a", setWith("web 2", "refused 2"))
	r.installsSet("a", 0, api.StateSucceeded, changing(0))
	scans("new", "refused", "other")
	require.Empty(t, lacks(), "it has never had these")

	scans("old", "web", "refused")
	r = fromSnapshot(t, r)
	require.Len(t, lacks(), 1)
	require.False(t, lacks()[0].Due, "somebody may have downgraded it on purpose")
	require.Contains(t, lacks()[0].Reason, "redflag rollout create a --to agent:"+agentName(0))

	r.must(setRollout("again", "a", everybody))
	r.installsSet("again", 0, api.StateSucceeded, changing(0))
	require.Empty(t, lacks())
}
