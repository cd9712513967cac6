package drafting

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func excluding(machines api.Selector, packages ...string) []api.Exclusion {
	request := api.AcceptRequest{Packages: packages, Selector: machines, Exclude: true}
	return []api.Exclusion{{Acceptance: api.Acceptance{ID: 1, From: time.Now(), AcceptRequest: request}}}
}

func TestApprovalLeavesOutWhatNoMachineMayGet(t *testing.T) {
	t.Parallel()
	const all = "curl libssl openssl sudo"
	everywhere := api.Selector{All: true}
	tills := api.Selector{Regions: []string{"eu"}}
	for name, c := range map[string]struct {
		exclusions []api.Exclusion
		lackedBy   int // machines that lack curl, of which one has the exclusion
		want       string
	}{
		"a package":                        {excluding(everywhere, "cu*"), 1, "libssl openssl sudo"},
		"a sibling does not bring it back": {excluding(everywhere, "libssl=2"), 2, "curl openssl sudo"},
		"an earlier version":               {excluding(everywhere, "sudo=1.5"), 2, all},
		"on all machines that lack it":     {excluding(tills, "curl"), 1, "libssl openssl sudo"},
		"on some of them":                  {excluding(tills, "curl"), 2, all},
	} {
		n := nodeWithUpdates(t)
		n.exclusions = c.exclusions
		n.draft.Pending[0].Agents = c.lackedBy
		n.draft.Pending[0].Excluded = 1
		d, err := n.approval(t).Draft(t.Context())
		require.NoError(t, err, name)
		require.Equal(t, c.want, packagesOf(d), name)
		require.Equal(t, c.want != all, len(d.Excluded) == 1, "%s: the preview names it", name)
	}
}

// Otherwise the warning would advise an upgrade of the nodes, after which the update would still be left out.
func TestExcludedUpdateIsNotCalledAheadOfTheNodes(t *testing.T) {
	t.Parallel()
	n := nodeWithUpdates(t)
	n.draft.AheadOfNodes = []string{"redflag 2.1.0-1"}
	n.exclusions = excluding(api.Selector{All: true}, "redflag")
	d, err := n.approval(t).Draft(t.Context())
	require.NoError(t, err)
	require.Empty(t, d.AheadOfNodes)
}

// Otherwise a policy would fail for a repository that has only this package.
func TestExcludedUpdateNeedsNoRepository(t *testing.T) {
	t.Parallel()
	n := nodeWithUpdates(t)
	n.exclusions = excluding(api.Selector{All: true}, "driver")
	n.draft.NoFile = []string{"driver 2", "tool 2"}
	d, err := n.approval(t).Draft(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{"tool 2"}, d.NoFile)
}

func TestStolenNodeGainsNothingWithAnExclusion(t *testing.T) {
	t.Parallel()
	n := nodeWithUpdates(t)
	n.draft.Set.PassesIfExcluded = []string{"by the node"}
	n.blocks = []api.PatchBlock{{ID: "stop", Policy: "daily", Cause: api.BlockHalted, Versions: []api.PackageVersion{
		{Name: "curl", Arch: "amd64", Version: "2"}, {Name: "openssl", Arch: "amd64", Version: "2"},
	}}}
	n.exclusions = excluding(api.Selector{All: true}, "openssl=2")
	a := n.approval(t)
	a.Policy = "daily"
	a.Rule.Except = []string{"sudo"}
	d, err := a.Draft(t.Context())
	require.NoError(t, err)
	require.Equal(t, "curl", packagesOf(d), "the policy's own file still applies")
	require.Empty(t, d.Set.Passes, "the other nodes decide whether the block is passed")
	require.Equal(t, []string{"stop"}, d.Set.PassesIfExcluded)

	n.blocks[0].Since = time.Now().Add(time.Hour)
	n.exclusions = excluding(api.Selector{All: true}, "openssl")
	d, err = a.Draft(t.Context())
	require.NoError(t, err)
	require.Empty(t, packagesOf(d), "an older exclusion of the whole package names no culprit")
}
