//go:build linux

package rollouts

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/e2e/systemdtest"
	"redflag/internal/testing/tier"
)

// A service of the shop is one of these scripts. The second one works until its machine has the file /run/NAME-customer.
const (
	lastingService = "exec sleep 1d\n"
	dyingService   = "until test -e /run/$1-customer; do sleep 0.2; done; exit 1\n"
)

// shopUnit starts slowly once the shop is open, so that two tills which changed together would be down together.
const shopUnit = `[Service]
ExecStartPre=/bin/sh -c 'test ! -e /run/open || sleep 3'
ExecStart=/bin/sh SCRIPT %N
ExecStartPost=/bin/sh -c 'echo %H %N up >>RECORD'
ExecStopPost=/bin/sh -c 'echo %H %N down >>RECORD'
[Install]
WantedBy=test.target
`

var tills = []string{"till1", "till2"}

// shop is a canary and a site with two tills, all with the real systemd. Each runs the services app, which is own
// software, and web, which is from a package.
type shop struct {
	*fleet

	canary *harness.PrivateRoot
	source harness.PatchSource
	record string // the file in which systemd lists when the services of all machines come up and go down
}

func webPackage(script string) harness.Deb {
	return harness.Deb{Name: "web", Files: map[string]string{"usr/lib/web/run": script}, Postinst: "systemctl restart web"}
}

// openShop returns a shop that runs version 1 of both services.
func openShop(t *testing.T) *shop {
	t.Helper()
	harness.NeedPrivateRoots(t)
	tier.Programs(t, "systemctl")
	cluster := harness.NewMesh(t)
	cluster.Found()
	cluster.Run("settings", "set", "rollout.soak=8s")
	shared := t.TempDir()
	s := &shop{fleet: newFleet(t, cluster, "shop"), record: filepath.Join(shared, "record")}
	agentDeb := harness.AgentPackage(t, s.Bin, "1.0")
	for name, label := range map[string]string{"canary": "ring=canary", tills[0]: "site=shop", tills[1]: "site=shop"} {
		s.add(name, harness.BootPrivateRootOf(s.Mesh, systemdtest.Config{Name: name, Shared: []string{shared}}, agentDeb), label)
	}
	s.canary = s.roots["canary"]
	s.source = harness.NewPatchSource(t, s.canary)
	s.source.Release("1", webPackage(lastingService))
	for _, r := range s.roots {
		for name, script := range map[string]string{"app": artifactsDir + "app/current/run", "web": "/usr/lib/web/run"} {
			r.Write("/etc/systemd/system/"+name+".service", strings.NewReplacer("SCRIPT", script, "RECORD", s.record).Replace(shopUnit), 0o644)
		}
		s.source.Use(r)
		r.Must("systemctl enable app web && apt-get -q update && apt-get -qy install web")
	}
	s.canary.Publish(s.directory(map[string]string{"run": lastingService}), "app", "1", "--restart", "app")
	s.installFirst("app")
	for _, r := range s.roots {
		r.Write("/run/open", "", 0o644)
	}
	return s
}

// TestLastWaveRepairsItself rolls out, with no optional flag, versions that pass the canary and then die on one till.
func TestLastWaveRepairsItself(t *testing.T) {
	t.Parallel()
	s := openShop(t)
	s.subtest("own software", func() {
		s.canary.Publish(s.directory(map[string]string{"run": dyingService}), "app", "2", "--check", "unit:app")
		s.requireRepair("app", 1, "rollout", "create", "app", "--version", "2", "--to", "all")
	})
	s.subtest("patch set", func() {
		s.source.Release("2", webPackage(dyingService))
		for _, r := range s.roots {
			r.Must("apt-get -q update")
		}
		s.Finish("rollout", "create", "--kind", "scan", "--to", "all")
		s.canary.Approve("2031.1")
		repaired := s.requireRepair("web", 2, "rollout", "create", "2031.1", "--to", "all")
		require.Equal(s.T, "1 install ok installed", repaired.Dpkg("web"))
	})
}

// requireRepair creates a rollout, and has a service die on the nth till that has installed it. It returns that till.
func (s *shop) requireRepair(service string, nth int, create ...string) *harness.PrivateRoot {
	require.NoError(s.T, os.Truncate(s.record, 0))
	var made api.Rollout
	s.RunJSON(&made, create...)
	var changed []string
	for len(changed) < nth {
		s.await(made.ID, "another till installs", func(r *api.Rollout) bool { return r.Counts[api.StateSucceeded] > 1+len(changed) })
		for _, till := range tills {
			if !slices.Contains(changed, till) && s.CommandOf(harness.Rollout{ID: made.ID}, till).State == "succeeded" {
				changed = append(changed, till)
			}
		}
	}
	victim := s.roots[changed[nth-1]]
	require.Equal(s.T, "/bin/sh", s.programOf(victim, service))
	victim.Must("touch /run/" + service + "-customer")

	s.await(made.ID, "the till fails its soak", func(r *api.Rollout) bool { return r.Unwell == 1 })
	s.Eventually(victim.Agent+" runs the old version", func() bool { return s.programOf(victim, service) == "sleep" })
	require.Equal(s.T, []string{victim.Agent}, s.awaitEvent(api.EventRolloutHarmed, made.ID).Agents)
	for _, healthy := range append(changed[:nth-1], "canary") {
		require.Equal(s.T, "/bin/sh", s.programOf(s.roots[healthy], service), "%s keeps the new version", healthy)
	}
	s.requireOneTillUp(changed)
	return victim
}

// programOf returns the program that a service runs: sleep in version 1, and /bin/sh in version 2.
func (s *shop) programOf(r *harness.PrivateRoot, service string) string {
	line, _ := r.Sh("systemctl --quiet is-active " + service + " && cat /proc/$(systemctl show --property=MainPID --value " + service + ")/cmdline")
	program, _, _ := strings.Cut(line, "\x00")
	return program
}

// requireOneTillUp requires that the changed tills have been down, but never both tills at once.
func (s *shop) requireOneTillUp(changed []string) {
	record := string(harness.Must(os.ReadFile(s.record)))
	for _, till := range changed {
		require.Regexp(s.T, till+` \w+ down`, record)
	}
	down := map[[2]string]bool{}
	isDown := func(till string) bool { return down[[2]string{till, "app"}] || down[[2]string{till, "web"}] }
	for line := range strings.Lines(record) {
		words := strings.Fields(line)
		down[[2]string(words[:2])] = words[2] == "down"
		require.False(s.T, isDown(tills[0]) && isDown(tills[1]), "both tills are down:\n%s", record)
	}
}
