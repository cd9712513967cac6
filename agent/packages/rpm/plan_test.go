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

func (needySolver) Choose(_ context.Context, offered []api.PackageChange) ([]api.PackageChange, error) {
	return offered, nil
}

func TestExclusionKeepsBackThePackageAndWhatNeedsIt(t *testing.T) {
	j := &job{
		Job:  &patchset.Job{Set: &api.PatchSet{Closed: true}, DryRun: true, Excluded: []string{"driver", "fixed=1-2"}},
		plan: &patchset.Plan{}, frozen: &Frozen{}, installed: Packages{}, offers: map[string]string{},
		solver: needySolver{needed: api.PackageChange{Name: "driver", Arch: "noarch", Version: "2-1"}},
	}
	for _, name := range []string{"driver", "fixed", "plugin"} {
		p := api.PatchPackage{Name: name, Arch: "noarch", Version: "2-1"}
		j.Set.Packages = append(j.Set.Packages, p)
		j.installed[name+".noarch"] = []string{"1-1"}
		j.offers[Spec(j.change(p))] = name + ".rpm"
	}
	require.NoError(t, j.solve(t.Context()))
	require.Equal(t, "fixed 2-1", patchset.Names(j.plan.Changes))
	kept := j.plan.Result.Kept
	require.Len(t, kept, 2)
	require.Equal(t, api.KeptExcluded, kept[0].Cause)
	require.Equal(t, "needs driver 2-1, which is excluded", kept[1].Reason)
	require.Empty(t, j.plan.Result.Companions, "the approval must not add it")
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

func TestShimWaitsForItsGRUB(t *testing.T) {
	update := func(name, version string) api.PackageChange {
		return api.PackageChange{Name: name, Arch: "noarch", Version: version}
	}
	shim, grub, other, plugin := update("shim-x64", "2-1"), update("grub2-efi-x64", "2-1"), update("other", "2-1"), update("plugin", "2-1")
	for name, c := range map[string]struct {
		wanted        []api.PackageChange
		refused, want string
	}{
		"both":              {[]api.PackageChange{shim, grub}, "", "shim-x64 2-1, grub2-efi-x64 2-1"},
		"GRUB is refused":   {[]api.PackageChange{shim, grub, other}, Spec(grub), "other 2-1"},
		"GRUB is not named": {[]api.PackageChange{shim}, "", ""},
		"shim is needed":    {[]api.PackageChange{plugin, other}, "", "other 2-1"},
	} {
		j := &job{
			Job: &patchset.Job{Set: &api.PatchSet{}}, plan: &patchset.Plan{}, solver: needySolver{needed: shim},
			installed: Packages{"grub2-efi-x64.noarch": {"1-1"}},
			frozen: &Frozen{
				refused: map[string]string{c.refused: "404"},
				grubs:   []api.PackageChange{update(grub.Name, "1-1"), grub, update("grub2-efi-aa64", "2-1")},
			},
		}
		j.Set.Packages = []api.PatchPackage{{Name: grub.Name, Arch: grub.Arch, Version: grub.Version}}
		require.NoError(t, j.planAnew(t.Context(), c.wanted))
		require.Equal(t, c.want, patchset.Names(j.plan.Changes), name)
	}
}
