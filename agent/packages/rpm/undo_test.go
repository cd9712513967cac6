package rpm

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/packages/patchset"
	"redflag/api"
)

func TestIsRelease(t *testing.T) {
	releases := map[string]string{
		"5.14.0-503.14.1.el9_5":      "5.14.0-503.14.1.el9_5.x86_64",
		"5.14.0-503.15.1.el9_5":      "5.14.0-503.15.1.el9_5.x86_64+debug",
		"1:6.1.141-155.222.amzn2023": "6.1.141-155.222.amzn2023.x86_64",
		"6.4.0-150600.23.25.1":       "6.4.0-150600.23.25-default",
		"6.4.0-150600.23.2.1":        "6.4.0-150600.23.2-default",
		"6.11.8-1.1":                 "6.11.8-1-default",
	}
	for version, own := range releases {
		for _, release := range releases {
			require.Equal(t, release == own, IsRelease(version, "x86_64", release), "%s, %s", version, release)
		}
		require.False(t, IsRelease("", "x86_64", own))
	}
}

func TestRemaining(t *testing.T) {
	var undo []patchset.Undo
	installed := Packages{}
	change := func(name, before, after string, now ...string) api.PackageChange {
		u := patchset.Inverse(api.PackageChange{Name: name, Arch: "noarch", Installed: before, Version: after})
		undo = append(undo, u)
		installed[name+".noarch"] = now
		return u.PackageChange
	}
	change("restored", "1", "2", "1")
	change("by-hand", "1", "2", "3")
	want := Rollback{
		Downgrades: []api.PackageChange{change("kernel-tools", "1", "2", "2"), change("interrupted", "1", "2", "1", "2")},
		Kernels:    []api.PackageChange{change("kernel-core", "1.5", "2", "1", "2"), change("kernel-modules-core", "", "2", "2")},
		Added:      []api.PackageChange{change("added", "", "2", "2")},
		Removed:    []api.PackageChange{change("removed", "1", "")},
		Foreign:    []api.PackageChange{{Name: "by-hand", Version: "3"}},
	}
	kernels := Kernels{Images: []string{"kernel-core"}, Parts: []string{"kernel-core", "kernel-modules-core"}}
	require.Equal(t, want, Remaining(undo, installed, kernels))
}
