package patchsets

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/distro/sources"
)

const stable = "http://deb/dists/stable/InRelease"

var (
	bookworm = api.OSFacts{ID: "debian", Version: "12", Codename: "bookworm"}
	trixie   = api.OSFacts{ID: "debian", Version: "13", Codename: "trixie"}
)

func machineWith(system api.OSFacts) *api.Inventory {
	return &api.Inventory{OS: system, Manager: "apt", Indexes: []api.PackageIndex{{URL: stable}}}
}

func lack(name, installed, candidate string) *state.Patch {
	return &state.Patch{PackageUpdate: api.PackageUpdate{Name: name, Installed: installed, Candidate: candidate}}
}

func missingNothing() *missingUpdates {
	return &missingUpdates{sources: map[string]*source{}, updates: map[string]*update{}, groups: map[string]*group{}}
}

func TestScansSupplyNamesAndTheBaseVersions(t *testing.T) {
	own := &api.FrozenIndex{Content: api.Content{Origins: []string{stable}}, Releases: []string{"debian 12"}}
	other := &api.FrozenIndex{Content: api.Content{Origins: []string{"http://vendor/InRelease"}}, Releases: own.Releases}
	at := func(version string, index *api.FrozenIndex) listing {
		return listing{sources.Offer{Version: version}, index}
	}
	c := catalog{
		"replaced": {at("2", own), at("3", own), at("4", other)},
		"backport": {at("2", own), at("9", own)},
		"current":  {at("1", own)},
		"mirrored": {at("2", other)},
	}
	scan := []*state.Patch{lack("replaced", "1", "5"), lack("backport", "1", "2"), lack("current", "1", "2"), lack("mirrored", "1", "2"), lack("new", "", "1")}
	require.Equal(t, []*state.Patch{lack("replaced", "1", "3"), scan[1], scan[3]}, c.updatesOf(machineWith(bookworm), scan))
	require.Empty(t, c.updatesOf(machineWith(trixie), scan))
}

func TestOnlyAFileThatNobodyHasIsGone(t *testing.T) {
	for code, gone := range map[api.Code]bool{api.CodeNotFound: true, api.CodeUnavailable: false} {
		u := &update{file: api.Content{SHA256: "a"}}
		markGone(t.Context(), &missingUpdates{updates: map[string]*update{"": u}}, func(context.Context, api.Content) error { return api.Errorf(code, "no") })
		require.Equal(t, gone, u.gone, code)
	}
}

func TestIndexNamesItsReleases(t *testing.T) {
	lacks := missingNothing()
	lacks.add("old", "eu", machineWith(bookworm), nil)
	lacks.add("new", "eu", machineWith(trixie), nil)
	named := func(codename string, same bool) (d api.PatchDraft) {
		d.Set.Indexes = []api.FrozenIndex{{Content: api.Content{Origins: []string{"http://deb/dists/stable/Release"}}}}
		nameReleases(&d, lacks, func(api.Content) (io.ReadCloser, error) {
			return io.NopCloser(strings.NewReader("Origin: Debian\nCodename: " + codename + "\nSHA256:\n " + strings.Repeat("a", 64) + " 1 Packages\n")), nil
		}, same)
		return d
	}
	d := named("trixie-security", true)
	require.Equal(t, []string{"debian 13"}, d.Set.Indexes[0].Releases)
	require.Equal(t, []string{"old"}, d.Set.Skipped[0].Agents)

	d = named("trixie-security", false)
	require.Equal(t, []string{"debian 12", "debian 13"}, d.Set.Indexes[0].Releases)
	require.Equal(t, []string{"old"}, d.OtherRelease[0].Agents)

	require.Empty(t, named("forky", true).Set.Indexes, "without releases it would apply to all")

	lacks.add("second", "eu", machineWith(trixie), nil)
	lacks.add("odd", "eu", machineWith(api.OSFacts{ID: "debian", Version: "13", Codename: "forky"}), nil)
	require.Equal(t, []string{"debian 13"}, named("trixie-security", true).Set.Indexes[0].Releases, "one scan takes no source away")
	require.Empty(t, named("forky", true).Set.Indexes, "and adds none")
}

func TestCrossingARelease(t *testing.T) {
	debian := &sources.Release{Origin: "Debian", Codename: "trixie-updates"}
	ubuntu := &sources.Release{Origin: "Ubuntu", Codename: "noble", Version: "24.04"}
	for _, c := range []struct {
		header *sources.Release
		system api.OSFacts
		want   bool
	}{
		{debian, api.OSFacts{ID: "debian", Version: "12", Name: "Debian GNU/Linux 12 (bookworm)"}, true},
		{debian, api.OSFacts{ID: "debian", Version: "13", Name: "Debian GNU/Linux 13 (trixie)"}, false},
		{debian, api.OSFacts{ID: "debian", Codename: "forky"}, false},
		{ubuntu, api.OSFacts{ID: "ubuntu", Version: "22.04"}, true},
		{ubuntu, api.OSFacts{ID: "ubuntu", Version: "24.04"}, false},
		{ubuntu, api.OSFacts{ID: "linuxmint", Version: "22"}, false},
		{&sources.Release{Origin: "Docker", Codename: "bullseye"}, bookworm, false},
	} {
		require.Equal(t, c.want, crosses(c.header, c.system), "%+v", c.system)
	}
}

func TestAnUpdateIsBroughtOnlyIfItReachesAllMachines(t *testing.T) {
	lacks := missingNothing()
	brings := func(rollout, version string) []string {
		drafted := []*state.Patch{lack("curl", "1", "2")}
		set := state.ComingSet{Rollout: rollout, Has: func(v api.PackageVersion) bool { return v.Version == version }}
		lacks.add(rollout, "eu", machineWith(bookworm), drafted)
		lacks.noteComing(drafted, []*state.Patch{lack("curl", "1", "3")}, []state.ComingSet{set})
		return lacks.sorted()[0].BroughtBy
	}
	require.Equal(t, []string{"same"}, brings("same", "2"))
	require.Equal(t, []string{"same", "newer"}, brings("newer", "3"))
	require.Empty(t, brings("older", "1.5"))
	require.Empty(t, brings("same", "2"))
}
