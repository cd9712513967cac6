//go:build linux

package e2e

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// managed is a machine with one package manager, and a package source. Version 2.0 of shop needs
// the new package added.
type managed struct {
	*privateRoot
	// publish adds a version of packages to the source.
	publish func(version string, names ...string)
	// requests returns the user agents that have fetched a version of a package.
	requests func(name, version string) []string
	set      string // version of the patch set
	// Scripts of the machine's administrator.
	install, refresh, lock, installed string
}

// managers has a machine for each package manager. Another one needs a line here.
var managers = map[string]func(*testing.T) managed{
	"apt": func(t *testing.T) managed {
		t.Helper()
		r := newPrivateRoot(t)
		s := newPatchSource(t, r)
		s.release("1.0")
		s.use(r)
		return managed{
			privateRoot: r, requests: s.requests, set: "2028.1",
			publish: func(version string, names ...string) {
				var all []deb
				for _, name := range names {
					all = append(all, deb{name: name, depends: needs(name, version)})
				}
				s.release(version, all...)
			},
			install: "apt-get -qy install", refresh: "apt-get -q update", lock: "apt-mark hold",
			installed: "dpkg-query --show --showformat='${Package}-${Version}\n'",
		}
	},
	"dnf": func(t *testing.T) managed {
		t.Helper()
		return rpmMachine(t, "2028.2", "rm /usr/bin/apt-get /usr/bin/dpkg /usr/bin/dpkg-query", "dnf -qy install", "dnf -q makecache", "f() { echo excludepkgs=$1 >> /etc/dnf/dnf.conf; }; f")
	},
	"zypper": func(t *testing.T) managed {
		t.Helper()
		return rpmMachine(t, "2028.3", "rm /usr/bin/apt-get /usr/bin/dpkg /usr/bin/dpkg-query /usr/bin/dnf; mkdir -p /etc/rpm; echo %_dbpath /var/lib/rpm > /etc/rpm/macros",
			"zypper --non-interactive install", "zypper --non-interactive --gpg-auto-import-keys refresh", "zypper addlock")
	},
}

func needs(name, version string) string {
	if name == "shop" && version == "2.0" {
		return "added"
	}
	return ""
}

func rpmMachine(t *testing.T, set, prepare, install, refresh, lock string) managed {
	t.Helper()
	s := newRPMSource(t)
	r := newPrivateRoot(t)
	s.use(r)
	r.must(prepare)
	r.allow(s.host)
	return managed{
		privateRoot: r, requests: func(name, version string) []string { return s.requests(s.rpm(name, version)) },
		publish: func(version string, names ...string) {
			sizes := map[string]int{}
			s.requires = map[string]string{"shop": needs("shop", version)}
			for _, name := range names {
				sizes[name] = 1
			}
			s.publish(version, sizes)
		},
		set: set, install: install, refresh: refresh, lock: lock,
		installed: "rpm --query --all --queryformat '%{NAME}-%{VERSION}\\n' | grep -v gpg-pubkey",
	}
}

// TestPackageManagers has what every package manager must do: fetch packages by the mesh, tell
// what the machine lacks, install exactly what was approved, and return to the versions before.
func TestPackageManagers(t *testing.T) {
	for name, machine := range managers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := machine(t)
			versions := func() string { return m.must("{ " + m.installed + "; } | sort | xargs") }
			all := []string{"later", "locked", "shop"}
			m.publish("1.0", all...)
			m.must(m.refresh + " && " + m.install + " later locked shop && redflag agent packages enable")
			m.publish("1.0", "tool")
			m.must(m.refresh + " && " + m.install + " tool")
			require.Equal(t, []string{"redflag"}, m.requests("tool", "1.0"), "the node has fetched it for the machine")

			m.publish("2.0", append(all, "added")...)
			m.must(m.refresh)
			m.scan()
			require.Contains(t, m.approve(m.set, "--to", "agent:"+m.agent, "--except", "later"), "shop")
			m.publish("3.0", all...)
			m.must(m.lock + " locked")
			done := m.rollOut("patches", m.set)
			m.wantState("kept_back", done)
			require.Equal(t, "added-2.0 later-1.0 locked-1.0 shop-2.0 tool-1.0", versions())
			require.Regexp(t, `(?m)^shop +2\.0`, m.run("packages", "--agent", m.agent), "the inventory follows")
			require.Equal(t, 2, done.Log.Patches.Installed)
			require.Len(t, done.Log.Patches.Kept, 1)
			kept := done.Log.Patches.Kept[0]
			require.Equal(t, []any{"locked", "1.0", api.KeptHold}, []any{kept.Name, kept.Installed[:3], kept.Cause}, kept.Reason)

			m.rollBackPatches()
			require.Equal(t, "added-2.0 later-1.0 locked-1.0 shop-1.0 tool-1.0", versions())
			m.must("redflag agent packages disable")
		})
	}
}

// allow lets nodes fetch from a host. Tests that share the node change its settings at the same time.
func (r *privateRoot) allow(host string) {
	r.t.Helper()
	r.eventually(host+" is allowed", func() bool {
		_, _, err := r.try("mirror", "origins", "--allow", host)
		return err == nil
	})
}
