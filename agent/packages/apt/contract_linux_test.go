package apt_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/packages/apt"
	"redflag/agent/packages/apt/apttest"
	"redflag/api"
)

type list = []string

// situation is a machine and a patch set.
type situation struct {
	installed     list
	stable, other list // what two sources have
	otherRelease  string
	pins, config  string

	approved, removals list
	excluded           list
	earlier            bool // an earlier version has approved the set

	want list
}

var situations = map[string]situation{
	"a default release and a vendor's pin bring nothing else": {
		installed: list{"tool 1", "db 1", "web 1"}, stable: list{"tool 2", "db 2", "web 2"},
		config: `APT::Default-Release "stable";`, pins: "Package: db\nPin: version 2\nPin-Priority: 1001\n",
		approved: list{"tool 2"}, want: list{"tool 2"},
	},
	"backports are for the machines that have taken them": {
		installed: list{"tool 1", "db 1", "web 4"}, stable: list{"tool 2", "db 1", "web 1"},
		other: list{"tool 5", "db 5", "web 5"}, otherRelease: "\nNotAutomatic: yes\nButAutomaticUpgrades: yes",
		approved: list{"tool 5", "db 5", "web 5"}, want: list{"web 5"},
	},
	"a pin to a series is not left": {
		installed: list{"db 1.0"}, stable: list{"db 1.1", "db 2.0"}, pins: "Package: db\nPin: version 1.*\nPin-Priority: 900\n",
		approved: list{"db 2.0"}, want: list{"db: kept by the preferences of the machine: apt-cache policy db shows them"},
	},
	"the installed version is approved for an older release": {
		installed: list{"tool 2"}, stable: list{"tool 3", "tool 4"}, approved: list{"tool 2", "tool 3"}, want: list{"tool 3"},
	},
	"a hold keeps back what needs the package": {
		installed: list{"lib 1; Hold: yes", "app 1", "tool 1"}, stable: list{"lib 2", "app 2; Depends: lib (>= 2)", "tool 2"},
		approved: list{"lib 2", "app 2", "tool 2"},
		want:     list{"tool 2", "lib: on hold: apt-mark unhold lib allows the update", "app: unmet dependencies: app : Depends: lib (>= 2) but 1 is to be installed"},
	},
	"an exclusion keeps back the package and what needs it": {
		installed: list{"lib 1", "app 1", "tool 1", "db 1"}, stable: list{"lib 2", "app 2; Depends: lib (>= 2)", "tool 2", "db 3"},
		approved: list{"lib 2", "app 2", "tool 2", "db 3"}, excluded: list{"li*", "db=2"},
		want: list{"tool 2", "db 3", "lib: excluded: redflag patches exclude says why", "app: needs lib 2, which is excluded"},
	},
	"no update pulls an excluded package in": {
		installed: list{"app 1", "tool 1", "db 1"}, stable: list{"app 2; Depends: new", "new 1", "tool 2; Recommends: new", "db 2"},
		approved: list{"app 2", "tool 2", "new 1", "db 2"}, excluded: list{"new"}, want: list{"tool 2", "db 2", "app: needs new 1, which is excluded"},
	},
	"an exclusion binds a set of an earlier version": {
		installed: list{"app 1", "db 1"}, stable: list{"app 2; Depends: new", "new 1", "db 2"}, earlier: true,
		approved: list{"app 2", "db 2"}, excluded: list{"new=1"}, want: list{"db 2", "app: needs new 1, which is excluded"},
	},
	"the other architecture has to come along": {
		installed: list{"lib 1; Multi-Arch: same", "lib:i386 1; Multi-Arch: same"}, stable: list{"lib 2; Multi-Arch: same", "lib:i386 2; Multi-Arch: same"},
		approved: list{"lib 2"}, want: list{"lib: needs lib 2; approve that too"},
	},
	"a new dependency is not approved": {
		installed: list{"app 1", "tool 1"}, stable: list{"app 2; Depends: new", "new 1", "tool 2; Recommends: new"},
		approved: list{"app 2", "tool 2"}, want: list{"tool 2", "app: needs new 1; approve that too"},
	},
	"a set of an earlier version names no new dependency": {
		installed: list{"app 1"}, stable: list{"app 2; Depends: new", "new 1"}, earlier: true, approved: list{"app 2"}, want: list{"app 2", "new 1"},
	},
	"two updates need the same removal": {
		installed: list{"app 1", "tool 1", "old:i386 1"}, stable: list{"app 2; Breaks: old", "tool 2; Breaks: old"},
		approved: list{"app 2", "tool 2"}, removals: list{"old"}, want: list{"app 2", "tool 2", "remove old"},
	},
	"a library is renamed": {
		installed: list{"app 1; Depends: lib1", "lib1 1; Auto: yes"}, stable: list{"app 2; Depends: lib2", "lib2 2; Breaks: lib1; Replaces: lib1"},
		approved: list{"app 2", "lib2 2"}, removals: list{"lib1"}, want: list{"app 2", "lib2 2", "remove lib1"},
	},
	"a removal takes another package along": {
		installed: list{"app 1", "old 1", "user 1; Depends: old"}, stable: list{"app 2; Breaks: old"},
		approved: list{"app 2"}, removals: list{"old"}, want: list{"app: user would be removed"},
	},
	"an allowed removal that nothing needs": {
		installed: list{"app 1", "old 1"}, stable: list{"app 2"}, approved: list{"app 2"}, removals: list{"old"}, want: list{"app 2"},
	},
	"only what the update makes unneeded goes": {
		installed: list{"app 1; Depends: lib1", "lib1 1; Auto: yes", "forgotten 1; Auto: yes"}, stable: list{"app 2"}, config: `APT::Get::AutomaticRemove "true";`,
		approved: list{"app 2"}, want: list{"app 2", "unused lib1"},
	},
	"the last two kernels stay": {
		installed: list{"app 1", "linux-image-5.1.0-1-amd64 1; Auto: yes", "linux-image-5.1.0-2-amd64 2; Auto: yes", "linux-image-5.1.0-3-amd64 3; Auto: yes"},
		stable:    list{"app 2"}, approved: list{"app 2"}, want: list{"app 2", "unused linux-image-5.1.0-1-amd64"},
	},
	"the running kernel stays without apt's protection": {
		installed: list{"app 1; Depends: linux-image-5.2.0-1-amd64", "linux-image-5.2.0-1-amd64 1; Auto: yes"}, config: `APT::Protect-Kernels "false";`,
		stable: list{"app 2"}, approved: list{"app 2"}, want: list{"app 2"},
	},
	"a source has parentheses in its label": {
		installed: list{"app 1"}, other: list{"app 2"}, otherRelease: "\nLabel: Tools (stable) [new]", approved: list{"app 2"}, want: list{"app 2"},
	},
	"a held package is not unused": {
		installed: list{"app 1; Depends: lib1", "lib1 1; Auto: yes; Hold: yes"}, stable: list{"app 2"}, approved: list{"app 2"}, want: list{"app 2"},
	},
	"epochs, and names that look like patterns": {
		installed: list{"g++ 4:1", "lib3.1:i386 9"}, stable: list{"g++ 4:2~a+b1", "lib3.1:i386 1:1"},
		approved: list{"g++ 4:2~a+b1", "lib3.1:i386 1:1", "lib3. 1", "g++:arm64 5"}, want: list{"g++ 4:2~a+b1", "lib3.1 1:1"},
	},
	"the operator decides about phased updates": {
		installed: list{"app 1"}, stable: list{"app 2; Phased-Update-Percentage: 0"}, config: `APT::Get::Never-Include-Phased-Updates "true";`,
		approved: list{"app 2"}, want: list{"app 2"},
	},
}

// TestPlanIsTheContract has the real apt plan patch sets on realistic machines.
func TestPlanIsTheContract(t *testing.T) {
	t.Parallel()
	for name, s := range situations {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := apttest.NewMachine(t, list{apttest.Source(t, "Suite: stable", s.stable...), apttest.Source(t, "Suite: other"+s.otherRelease, s.other...)}, s.installed...)
			m.Append("etc/apt/preferences.d/own", s.pins)
			m.Append(apttest.Config, s.config)
			m.Append("proc/sys/kernel/osrelease", "5.2.0-1-amd64")
			set := &api.PatchSet{Removals: s.removals, Closed: !s.earlier, RemoveUnused: !s.earlier}
			for _, spec := range s.approved {
				set.Packages = append(set.Packages, apttest.Parse(spec))
			}
			plan, err := m.DryRun(t.Context(), set, s.excluded...)
			require.NoError(t, err)
			var got list
			for _, c := range plan.Changes {
				if c.Version == "" {
					got = append(got, "remove "+c.Name)
				} else {
					got = append(got, c.Name+" "+c.Version)
				}
			}
			for _, k := range plan.Result.Kept {
				got = append(got, k.Name+": "+k.Reason)
			}
			for _, c := range plan.Result.Unused {
				got = append(got, "unused "+c.Name)
			}
			require.ElementsMatch(t, s.want, got)
		})
	}
}

// A fix counts if it lies between the installed version and the one that apt would install.
func TestScanFindsFixesBelowTheCandidate(t *testing.T) {
	t.Parallel()
	m := apttest.NewMachine(t, list{
		apttest.Source(t, "Suite: noble-updates\nLabel: Tools (stable) [new]", "skipped 3", "foreign:i386 3", "fixed 3", "pinned 2"),
		apttest.Source(t, "Suite: noble-security", "skipped 2", "foreign:i386 2", "fixed 1", "pinned 3"),
	}, "skipped 1", "foreign:i386 1", "fixed 1", "pinned 1")
	m.Append("etc/apt/preferences", "Package: pinned\nPin: version 3\nPin-Priority: -1\n")
	_, err := apt.New(m.System).Updates(t.Context())
	require.ErrorContains(t, err, "apt-get update", "without lists, the machine is not up to date")

	m.Update()
	updates, err := apt.New(m.System).Updates(t.Context())
	require.NoError(t, err)
	security := map[string]bool{}
	for _, u := range updates {
		security[u.Name] = u.Security
		require.NotEmpty(t, u.URL, u.Name)
	}
	require.Equal(t, map[string]bool{"skipped": true, "foreign": true, "fixed": false, "pinned": false}, security)
}

func TestBrokenDependenciesAreNamed(t *testing.T) {
	t.Parallel()
	m := apttest.NewMachine(t, list{apttest.Source(t, "Suite: stable", "tool 2")}, "tool 1", "forced 1; Depends: gone")
	_, err := m.DryRun(t.Context(), &api.PatchSet{Packages: []api.PatchPackage{apttest.Parse("tool 2")}})
	require.ErrorContains(t, err, "forced : Depends: gone")
}

// apt names only the first of the packages that need a new package.
func TestManyUpdatesNeedTheSamePackage(t *testing.T) {
	t.Parallel()
	installed, offered, set := list{}, list{"new 1"}, &api.PatchSet{Closed: true}
	for _, letter := range "abcdefghi" {
		name := "app-" + string(letter)
		installed, offered = append(installed, name+" 1"), append(offered, name+" 2; Depends: new")
		set.Packages = append(set.Packages, apttest.Parse(name+" 2"))
	}
	plan, err := apttest.NewMachine(t, list{apttest.Source(t, "Suite: stable", offered...)}, installed...).DryRun(t.Context(), set)
	require.NoError(t, err)
	require.Len(t, plan.Result.Kept, len(installed))
	require.Len(t, plan.Result.Companions, 1)
}

func TestManyLibrariesAreRenamed(t *testing.T) {
	t.Parallel()
	const programs = 61 // more than the agent explains
	var installed, offered list
	set := &api.PatchSet{Closed: true}
	for n := range programs {
		app := fmt.Sprint("app", n)
		lib := fmt.Sprint("lib", n)
		installed = append(installed, app+" 1; Depends: "+lib, lib+" 1")
		offered = append(offered, app+" 2; Depends: "+lib+"t64", lib+"t64 2; Breaks: "+lib+"; Replaces: "+lib)
		set.Packages = append(set.Packages, apttest.Parse(app+" 2"), apttest.Parse(lib+"t64 2"))
		set.Removals = append(set.Removals, lib)
	}
	plan, err := apttest.NewMachine(t, list{apttest.Source(t, "Suite: stable", offered...)}, installed...).DryRun(t.Context(), set)
	require.NoError(t, err)
	require.Empty(t, plan.Result.Kept)
	require.Len(t, plan.Result.Removals, programs)
}

// Ubuntu notes the time of each update with such a hook, and scans report that time.
func TestFrozenListsAreNoRefresh(t *testing.T) {
	t.Parallel()
	m := apttest.NewMachine(t, list{apttest.Source(t, "Suite: stable", "tool 2")}, "tool 1")
	m.Append(apttest.Config, `APT::Update::Post-Invoke-Success { "touch `+m.Path("stamp")+`"; };`)
	_, err := m.DryRun(t.Context(), &api.PatchSet{})
	require.NoError(t, err)
	require.NoFileExists(t, m.Path("stamp"))
}

func TestRehearsalNamesWhatItCannotSave(t *testing.T) {
	t.Parallel()
	m := apttest.NewMachine(t, list{apttest.Source(t, "Suite: stable", "huge 2", "small 2")}, "huge 1; Installed-Size: 2000000000", "small 1; Installed-Size: 10")
	plan, err := m.DryRun(t.Context(), &api.PatchSet{Packages: []api.PatchPackage{apttest.Parse("huge 2"), apttest.Parse("small 2")}})
	require.NoError(t, err)
	require.True(t, plan.Result.Saves)
	require.Len(t, plan.Result.Unsaved, 1)
	require.Equal(t, "huge", plan.Result.Unsaved[0].Name)
	require.Contains(t, plan.Result.Unsaved[0].Reason, "has no room")
}
