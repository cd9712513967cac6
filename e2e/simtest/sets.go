package simtest

import (
	"io"
	"slices"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/payload/pack"
)

// PatchSet returns a published patch set, whoever has approved it, or nil.
func (f *Fleet) PatchSet(version string) *Release {
	f.T.Helper()
	if r := f.Release(api.PatchesArtifact, version); r != nil {
		return r
	}
	all, err := api.List[api.Artifact](f.T.Context(), f.Node.Operator, "/v1/artifacts", nil, 0)
	require.NoError(f.T, err)
	i := slices.IndexFunc(all, func(a api.Artifact) bool { return a.Name == api.PatchesArtifact && a.Version == version })
	if i < 0 {
		return nil
	}
	var set *api.PatchSet
	require.NoError(f.T, f.Node.Operator.Download(f.T.Context(), "/v1/payloads/"+all[i].SHA256, func(body io.Reader, _ int64) error {
		set, err = readSet(body, all[i].Coding)
		return err
	}))
	return f.adopt(version, set)
}

func readSet(body io.Reader, coding *api.Coding) (*api.PatchSet, error) {
	if coding == nil {
		return api.ReadPatchSet(body)
	}
	z, err := pack.NewReader(body, coding.Length)
	if err != nil {
		return nil, err
	}
	defer z.Close() //nolint:errcheck // it has nothing to lose
	return api.ReadPatchSet(z)
}

// adopt returns the one Release of a patch set.
func (f *Fleet) adopt(version string, set *api.PatchSet) *Release {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, r := range f.releases {
		if r.Artifact == api.PatchesArtifact && r.Version == version {
			return r
		}
	}
	r := &Release{Artifact: api.PatchesArtifact, Version: version}
	for _, p := range set.Packages {
		r.Packages = append(r.Packages, Package{p.Name, p.Version})
	}
	f.releases = append(f.releases, r)
	return r
}

// install returns the change that installs packages of a set on a machine. Each has the traits of the release in which
// it first appeared.
func (f *Fleet) install(set *Release, machine string, changes []api.PackageChange) Change {
	f.mu.Lock()
	defer f.mu.Unlock()
	c := Change{Release: set}
	for _, change := range changes {
		p := Package{change.Name, change.Version}
		origin := f.origins[p]
		c.Packages = append(c.Packages, p)
		c.Reboots = c.Reboots || origin.Reboots
		if fault := origin.faultOn(machine); fault != "" {
			c.Fault, c.Culprit = fault, p
		}
	}
	return c
}
