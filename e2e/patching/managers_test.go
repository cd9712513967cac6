//go:build linux

package patching

import (
	"crypto/rand"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// managed is a machine with one package manager, and a package source.
type managed struct {
	*harness.PrivateRoot
	// publish adds a version of packages to the source.
	publish func(version string, names ...string)
	// requests returns the user agents that have fetched a version of a package.
	requests func(name, version string) []string
	kernels  string // the kernels that the machine has after the second kernel was installed
	ownLists bool   // it fetches its lists itself, even for the agent
	// Scripts of the machine's administrator.
	install, refresh, lock, installed string
	obstacles
}

// managers has a machine for each package manager. A new package manager needs an entry here.
var managers = map[string]func(t *testing.T, system string) managed{
	"apt": func(t *testing.T, system string) managed {
		t.Helper()
		r := boot(t, system)
		s := harness.NewPatchSource(t, r)
		s.Release("1.0")
		s.Use(r)
		return managed{
			PrivateRoot: r, requests: s.Requests, kernels: "kernel-2.0",
			publish: func(version string, names ...string) {
				var all []harness.Deb
				for _, name := range names {
					d := harness.Deb{Name: name, Fields: relations(version, "Depends")[name]}
					if name == "kernel" && version == "4.0" {
						d.Fields = "Phased-Update-Percentage: 10\n"
					}
					if version == "4.5" {
						d.Source = "suite" // apt would upgrade the packages of one source together
					}
					// Another test may build the same package in the same second. The shared node would then have its bytes already.
					d.Fields += "Homepage: http://" + s.Host + "\n"
					if name == "large" && version != "1.0" {
						content := make([]byte, largeSize)
						_, _ = rand.Read(content)
						d.Files = map[string]string{"/usr/share/large/data": string(content)}
					}
					all = append(all, d)
				}
				s.Release(version, all...)
			},
			install: "apt-get -qy install", refresh: "apt-get -q update", lock: "apt-mark hold",
			installed: "dpkg-query --show --showformat='${Package}-${Version}\n'", obstacles: aptObstacles(s),
		}
	},
	"dnf": func(t *testing.T, system string) managed {
		t.Helper()
		return rpmMachine(t, system, harness.NewRPMSource(t).LikeAmazon(), dnfObstacles, harness.WithDnf, "dnf -qy install", "dnf -q makecache", "f() { echo excludepkgs=$1 >> /etc/dnf/dnf.conf; }; f")
	},
	"zypper": func(t *testing.T, system string) managed {
		t.Helper()
		return rpmMachine(t, system, harness.NewRPMSource(t).LikeSUSE("sha256"), zypperObstacles, harness.WithZypper+"; printf '[main]\nmultiversion = provides:multiversion(kernel)\n' > /etc/zypp/zypp.conf",
			"zypper --non-interactive install", "zypper --non-interactive --gpg-auto-import-keys refresh", "zypper addlock")
	},
}

// boot returns a machine on which systemd runs the agent with the shipped unit and its drop-in.
func boot(t *testing.T, system string) *harness.PrivateRoot {
	t.Helper()
	harness.NeedPrivateRoots(t)
	return harness.BootPrivateSystem(t, system, harness.AgentPackage(t, harness.Binary(t), "1.0"))
}

// checkWithoutDropIn requires that a scan under the unit alone finds what the scan with the drop-in has found.
func (m managed) checkWithoutDropIn(t *testing.T, want *api.Inventory) {
	t.Helper()
	const dropIn, restart = "/etc/systemd/system/redflag-agent.service.d/system.conf", " && systemctl daemon-reload && systemctl restart redflag-agent"
	m.Must("mv " + dropIn + " /root" + restart)
	got := m.scan()
	require.Contains(t, m.Must("! touch /proc/$(systemctl show --property MainPID --value redflag-agent)/root/var/cache/probe"), "Read-only")
	require.Equal(t, want.Caveat().Cause, got.Caveat().Cause) // newer managers know that the kernel needs a restart
	require.True(t, got.At.After(want.At))
	require.ElementsMatch(t, want.Updates, got.Updates)
	require.Equal(t, want.Fingerprint, got.Fingerprint)
	m.Must("mv /root/system.conf " + dropIn + restart)
}

// relations returns the lines that relate packages of a version to others, by their names. needs is
// the package format's word for a dependency.
func relations(version, needs string) map[string]string {
	if version == "4.0" {
		return map[string]string{"tool": needs + ": nowhere\n"}
	}
	if version == "4.5" { // only this version of allowed provides what rival needs
		return map[string]string{"rival": needs + ": feature\n", "allowed": "Provides: feature\n"}
	}
	if version != "2.0" {
		return map[string]string{}
	}
	return map[string]string{"shop": needs + ": added\nConflicts: allowed\n", "rival": "Conflicts: tool\n"}
}

func rpmMachine(t *testing.T, system string, s *harness.RPMSource, obstacles func(*harness.RPMSource) obstacles, prepare, install, refresh, lock string) managed {
	t.Helper()
	r := boot(t, system)
	s.Use(r)
	r.Must(prepare)
	r.Allow(s.Host)
	return managed{
		PrivateRoot: r, requests: func(name, version string) []string { return s.Requests(s.RPM(name, version)) },
		publish: func(version string, names ...string) {
			sizes := map[string]int{}
			s.Preamble = relations(version, "Requires")
			s.Preamble["kernel"] = "Provides: multiversion(kernel)\n"
			for _, name := range names {
				if sizes[name] = 1; name == "large" && version != "1.0" {
					sizes[name] = largeSize
				}
			}
			s.Publish(version, sizes)
		},
		kernels: "kernel-1.0 kernel-2.0", install: install, refresh: refresh, lock: lock, obstacles: obstacles(s),
		installed: "rpm --query --all --queryformat '%{NAME}-%{VERSION}\\n' | grep -v gpg-pubkey",
	}
}

// onEachSystem runs a test with a package manager of this machine, of Debian 13 and of testing, where dnf is dnf 5. Of the newer
// ones, CI has only the apt of Debian 13 and the runs named in alsoInCI. Each run gets its own version for a patch set.
func onEachSystem(t *testing.T, manager string, test func(t *testing.T, system, set string), alsoInCI ...string) {
	t.Helper()
	for _, name := range []string{"", "trixie", "testing"} {
		run := strings.TrimSuffix(manager+" of "+name, " of ")
		inCI := name == "" || run == "apt of trixie" || slices.Contains(alsoInCI, run)
		t.Run(run, func(t *testing.T) {
			t.Parallel()
			system := ""
			if !inCI {
				tier.Release(t, "repeats another with a newer "+manager)
			}
			if name != "" {
				system = harness.System(t, name)
			}
			test(t, system, newSet())
		})
	}
}

var setsMade atomic.Int32

// newSet returns a version for a patch set that no other test on the shared node has.
func newSet() string { return fmt.Sprint("2028.", setsMade.Add(1)) }

// TestPackageManagers checks what every package manager must do: fetch packages through the mesh, report
// what the machine lacks, install exactly what was approved, roll back to the previous versions, and say
// what it keeps back or cannot see.
func TestPackageManagers(t *testing.T) {
	t.Parallel()
	for name := range managers {
		onEachSystem(t, name, func(t *testing.T, system, set string) {
			t.Helper()
			if name == "apt" && system == "" {
				tier.Release(t, "repeats another with the apt that most other tests use")
			}
			m := managers[name](t, system)
			m.ownLists = name == "zypper" && system != "" || name == "dnf" && strings.HasSuffix(system, "testing")
			versions := func() string { return m.Must("{ " + m.installed + "; } | grep -v ^redflag | sort | xargs") }
			all := []string{"kernel", "later", "locked", "rival", "shop"}
			m.publish("1.0", append(all, "allowed", "tool")...)
			m.Must(m.refresh + " && " + m.install + " kernel later locked rival shop")
			promised := regexp.MustCompile(name + `.*: packages come through the agent`).MatchString(m.Must("redflag agent packages enable"))
			m.publish("2.0", append(all, "added")...)
			m.Must(m.refresh)
			m.Scan()
			m.Must(m.install + " allowed tool")
			require.True(t, promised || name == "zypper" && system != "")
			fetchers := m.requests("tool", "1.0")
			require.Equal(t, promised, slices.Equal([]string{"redflag"}, fetchers), "the node has fetched it for the machine, but the source has seen %q", fetchers)

			require.Contains(t, m.Approve(set, "--to", "agent:"+m.Agent, "--except", "later", "--allow-remove", "allowed"), "would remove allowed 1.0")
			m.publish("3.0", "shop")
			m.Must(m.lock + " locked")
			done := m.RollOut("patches", set)
			m.WantState("kept_back", done)
			require.Equal(t, "added-2.0 "+m.kernels+" later-1.0 locked-1.0 rival-1.0 shop-2.0 tool-1.0", versions())
			require.Equal(t, 3, done.Log.Patches.Installed)
			kept := map[string]api.KeptCause{}
			for _, k := range done.Log.Patches.Kept {
				kept[k.Name] = k.Cause
			}
			require.Equal(t, map[string]api.KeptCause{"locked": api.KeptHold, "rival": api.KeptRemoves}, kept, done.Log.Patches.Kept)
			require.Regexp(t, `(?m)^shop +2\.0`, m.Run("packages", "--agent", m.Agent), "the inventory follows")

			rollBackPatches(m.PrivateRoot)
			require.Contains(t, versions(), " kernel-1.0 later-1.0 locked-1.0 rival-1.0 shop-1.0 tool-1.0")
			m.Must("redflag agent packages disable")

			m.checkWithoutDropIn(t, m.checkKeptBack(t))
			m.checkNeedsExcluded(t)
			m.checkBlindSpots(t)
		}, "dnf of testing")
	}
}
