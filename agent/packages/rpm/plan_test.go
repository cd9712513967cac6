package rpm

import (
	"context"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/packages/patchset"
	"redflag/api"
)

// needySolver installs what is wanted, and needed with the package plugin.
type needySolver struct {
	Solver

	needed api.PackageChange
}

func (s needySolver) Simulate(_ context.Context, wanted []api.PackageChange, _ bool) ([]api.PackageChange, string, error) {
	if patchset.Has(wanted, api.PackageChange{Name: "plugin"}) {
		wanted = patchset.Merge(slices.Clone(wanted), []api.PackageChange{s.needed})
	}
	return wanted, "", nil
}

func TestRefusedPackageHoldsBackOnlyWhatNeedsIt(t *testing.T) {
	var wanted []api.PackageChange
	for _, name := range []string{"paid", "free", "plugin"} {
		wanted = append(wanted, api.PackageChange{Name: name, Arch: "noarch", Version: "2-1"})
	}
	j := &job{
		Job: &patchset.Job{Set: &api.PatchSet{}}, plan: &patchset.Plan{}, solver: needySolver{needed: wanted[0]},
		frozen: &Frozen{refused: map[string]string{Spec(wanted[0]): "403"}},
	}
	require.NoError(t, j.fit(t.Context(), wanted))
	require.Equal(t, wanted[1:2], j.plan.Changes)
	require.Len(t, j.plan.Result.Kept, 2)
	require.Equal(t, "paid: 403", j.plan.Result.Kept[1].Reason)
}
