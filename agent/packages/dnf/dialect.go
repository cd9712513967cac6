package dnf

import (
	"context"

	"redflag/agent/packages/rpm"
)

// dialect has what differs between the calls and the files of dnf 4 and dnf 5. Both accept the options of a command
// after it.
type dialect struct {
	// folders has the machine's cache as Mirrors. The two versions do not read each other's.
	folders rpm.Folders
	// noPlugins starts no plugin, but keeps version locks.
	noPlugins []string
	// noExcludes also shows excluded and locked packages.
	noExcludes []string
	// fetch downloads packages and checks their signatures.
	fetch []string
	// showScripts prints the output of scripts and rpm's warnings, whatever the machine's configuration says.
	showScripts []string
	// aborted is what dnf says after it was told not to change anything.
	aborted string
}

var dnf4 = &dialect{
	folders: rpm.Folders{
		Repos:   []string{"etc/yum.repos.d", "etc/distro.repos.d"},
		Vars:    []string{"etc/yum/vars", "etc/dnf/vars"},
		Mirrors: "var/cache/dnf",
	},
	noPlugins:   []string{"--disableplugin=*", "--enableplugin=versionlock", "--setopt=deltarpm=0"},
	noExcludes:  []string{"--disableexcludes=all", "--disableplugin=versionlock"},
	fetch:       []string{"--downloadonly"},
	showScripts: []string{"--setopt=debuglevel=2", "--setopt=rpmverbosity=info"},
	aborted:     "Operation aborted.",
}

var dnf5 = &dialect{
	folders: rpm.Folders{
		Repos:     []string{"etc/yum.repos.d", "etc/distro.repos.d", "usr/share/dnf5/repos.d"},
		Overrides: []string{"usr/share/dnf5/repos.override.d", "etc/dnf/repos.override.d"},
		Vars:      []string{"usr/share/dnf5/vars.d", "etc/dnf/vars"},
		Mirrors:   "var/cache/libdnf5",
	},
	noPlugins:  []string{"--no-plugins"},
	noExcludes: []string{"--setopt=disable_excludes=*"},
	fetch:      []string{"--setopt=tsflags=test", "--setopt=keepcache=1"}, // its --downloadonly checks no signature
	aborted:    "Operation aborted by the user.",
}

func (m *Manager) dialect(ctx context.Context) *dialect {
	if m.isDnf5(ctx) {
		return dnf5
	}
	return dnf4
}
