//go:build linux

package patching

import (
	"maps"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// upgradeTime limits one run of dpkg over all updates.
const upgradeTime = 10 * time.Minute

// editConffiles appends an empty line, which every format accepts, to each configuration file, and counts them.
const editConffiles = `dpkg-query --show --showformat='${Conffiles}\n' | while read -r file rest; do
  test ! -f "$file" || { echo >> "$file"; echo "$file"; }
done | wc -l`

// listState prints the versions, marks, configuration files and other files of all packages, and the copies beside
// configuration files. Of what scripts generate, it has only the authorities that the machine trusts.
const listState = `set -e
dpkg-query --show --showformat='${binary:Package} ${Version} ${Status}\n${Conffiles}\n'
cat /etc/ca-certificates.conf; md5sum /etc/ssl/certs/ca-certificates.crt
apt-mark showauto | sed 's/^/automatic /'
copies() { for file in $(grep -h ^/etc/ /var/lib/dpkg/info/*.list); do printf '%s\n' "$file".dpkg-* "$file".rollback.*; done | grep -vF '*'; }
{ cat /var/lib/dpkg/info/*.list; copies; } | sort -u | grep -Ev '^/(proc|sys|dev|run)(/|$)' > /tmp/paths
cat /tmp/paths
xargs -d '\n' stat -c '%N %A %U:%G' < /tmp/paths 2>&1 || :
while read -r file; do test -L "$file" || printf '%s\n' "$file"; done < /tmp/paths | xargs -d '\n' md5sum 2>/dev/null || :`

// stateOf returns the sorted lines of listState.
func stateOf(r *harness.PrivateRoot) []string {
	r.T.Helper()
	return slices.Sorted(strings.SplitSeq(r.Must(listState), "\n"))
}

// differences returns the lines that only one of two results of stateOf has.
func differences(want, got []string) (lines []string) {
	add := func(sign string, these, others []string) {
		for _, line := range these {
			if _, found := slices.BinarySearch(others, line); !found {
				lines = append(lines, sign+line+"\n")
			}
		}
	}
	add("- ", want, got)
	add("+ ", got, want)
	return lines
}

// upgradeByHand installs all updates with apt, and returns the configuration files about which dpkg would have asked.
func upgradeByHand(r *harness.PrivateRoot) string {
	r.T.Helper()
	r.Must(`{ DEBIAN_FRONTEND=noninteractive apt-get -qy --with-new-pkgs -o Dpkg::Options::=--force-confold upgrade; echo "apt ends with $?"; } > /tmp/log 2>&1 &`)
	r.Within(upgradeTime, "apt ends", func() bool { return strings.Contains(r.Read("/tmp/log"), "apt ends with") })
	require.Contains(r.T, r.Read("/tmp/log"), "apt ends with 0")
	return r.Must("grep '^Configuration file' /tmp/log | sort")
}

// debianServer returns the directory that testdata/server.sh has filled, and the files of the pending updates.
func debianServer(t *testing.T) (dir string, pending []string) {
	t.Helper()
	tier.Release(t, "downloads and installs a Debian server")
	harness.NeedPrivateRoots(t)
	tier.Programs(t, "mmdebstrap")
	build := exec.Command(harness.Must(filepath.Abs("testdata/server.sh")))
	build.Dir = t.TempDir()
	out, err := build.CombinedOutput()
	require.NoError(t, err, "%s", out)
	pending = harness.Must(filepath.Glob(build.Dir + "/new/*.deb"))
	require.GreaterOrEqual(t, len(pending), 10, "this needs Debian with its security archive, and apt-get update")
	return build.Dir, pending
}

// TestRollbackOfRealUpdates is TestRollbackIsTheInverse of agent/install/patches with the pending updates of a Debian server whose
// configuration files are all edited. The source has none of the previous versions.
func TestRollbackOfRealUpdates(t *testing.T) {
	dir, pending := debianServer(t)
	m := harness.NewMesh(t)
	m.Found()
	r := harness.NewPrivateSystem(m, nil, dir+"/root", "server", "--swarm-listen", "127.0.0.1:0")
	twin := harness.NewPrivateSystem(m, nil, dir+"/root", "twin", "--swarm-listen", "127.0.0.1:0")
	s := harness.NewPatchSource(t, r)
	s.Sh("cp " + dir + "/new/*.deb www/pool")
	s.Index()
	for _, machine := range []*harness.PrivateRoot{r, twin} {
		s.Use(machine)
		machine.Must("apt-get -q update")
		t.Logf("%s: %s configuration files edited", machine.Agent, machine.Must(editConffiles))
	}
	before := stateOf(r)
	r.Scan()
	plan := r.Preview("2027.1", "--to", "agent:server").DryRun.Answers[0].Result
	require.True(t, plan.Saves)
	require.Empty(t, plan.Unsaved)
	r.Approve("2027.1", "--to", "agent:server", "--reboot", "never")
	succeeds := func(args ...string) harness.Command {
		c := finishSlowly(r, args...)
		r.WantState("succeeded", c)
		return c
	}
	require.Len(t, pending, succeeds("create", "2027.1").Log.Patches.Installed)
	t.Logf("%d updates installed; the state has %d lines, and its diff %d", len(pending), len(before), len(differences(before, stateOf(r))))

	succeeds("rollback", r.LastInstall(r.Agent, "patches"))
	require.Empty(t, differences(before, stateOf(r)), "after the rollback")

	questions := upgradeByHand(twin)
	t.Logf("the next upgrade asks about:\n%s", questions)
	require.Equal(t, questions, upgradeByHand(r))
	require.Empty(t, differences(stateOf(twin), stateOf(r)), "after the next upgrade")
}

// breakScript replaces a package in the pool with one whose postinst fails.
const breakScript = `dpkg-deb --raw-extract $deb broken
printf '#!/bin/sh\necho made to fail\nexit 1\n' > broken/DEBIAN/postinst; chmod 755 broken/DEBIAN/postinst
dpkg-deb -Zgzip -z1 --build broken $deb; rm -r broken`

// needingSiblings returns the packages that need exactly their own version of other pending ones, with the names of those.
func needingSiblings(pending []string) map[string][]string {
	isPending := func(name string) bool {
		return slices.ContainsFunc(pending, func(file string) bool { return strings.HasPrefix(filepath.Base(file), name+"_") })
	}
	siblings := map[string][]string{}
	for _, file := range pending {
		name, _, _ := strings.Cut(filepath.Base(file), "_")
		fields := harness.Must(exec.Command("dpkg-deb", "--show", "--showformat=${Pre-Depends}, ${Depends}", file).Output())
		for _, m := range regexp.MustCompile(`([^\s:]+)\S* \(= `).FindAllStringSubmatch(string(fields), -1) {
			if isPending(m[1]) {
				siblings[name] = append(siblings[name], m[1])
			}
		}
	}
	return siblings
}

// TestRealPackagesFailWithTheirSiblings is TestFailedPackageTakesItsSiblingsAlong of agent/install/patches with ten of Debian's updates.
func TestRealPackagesFailWithTheirSiblings(t *testing.T) {
	dir, pending := debianServer(t)
	siblings := needingSiblings(pending)
	usual := []string{"openssh-server", "apache2", "bind9", "udev", "curl", "git", "exim4-daemon-light", "perl", "python3.11", "nginx"}

	m := harness.NewMesh(t)
	m.Found()
	r := harness.NewPrivateSystem(m, nil, dir+"/root", "server", "--swarm-listen", "127.0.0.1:0")
	s := harness.NewPatchSource(t, r)
	s.Release("0", harness.Deb{Name: "next"})
	s.Use(r)
	r.Must("apt-get -q update && apt-get -qy install next")
	rollOut := func(only string) harness.Command {
		set := newSet()
		r.Approve(set, "--to", "agent:server", "--only", only, "--reboot", "never")
		return finishSlowly(r, "create", set)
	}
	var tried []string
	for _, name := range append(usual, slices.Sorted(maps.Keys(siblings))...) {
		if len(tried) == 10 || siblings[name] == nil || slices.Contains(tried, name) {
			continue
		}
		version := strconv.Itoa(len(tried) + 1)
		s.Sh("cp " + dir + "/new/*.deb www/pool; deb=$(echo www/pool/" + name + "_*); " + breakScript)
		s.Release(version, harness.Deb{Name: "next"})
		r.Must("apt-get -q update")
		if r.Must("apt list -qq --upgradable "+name+" 2>/dev/null") == "" { // an earlier set has brought it along
			continue
		}
		tried = append(tried, name)
		r.Scan()
		listVersions := "dpkg-query --show " + name + " " + strings.Join(siblings[name], " ")
		before := r.Must(listVersions)

		failed := rollOut(name)
		r.WantState("failed", failed)
		t.Log(failed.Failure.Message)
		require.Contains(t, failed.Failure.Message, "made to fail")
		require.Equal(t, []string{name}, namesOf(failed.Log.Patches.Failed))
		require.Empty(t, r.Must("dpkg --audit && apt-get -qq check"), name)
		require.Equal(t, before, r.Must(listVersions))

		r.WantState("succeeded", rollOut("next"))
		require.Equal(t, version+" install ok installed", r.Dpkg("next"))
	}
	t.Log("the packages:", tried)
	require.Len(t, tried, 10)
	require.Equal(t, usual[:2], tried[:2], "this needs a Debian release with updates of both")
}

// finishSlowly runs a subcommand of rollout for the machine, with the patience that real packages need.
func finishSlowly(r *harness.PrivateRoot, args ...string) harness.Command {
	r.T.Helper()
	var made harness.Rollout
	r.RunJSON(&made, slices.Concat([]string{"rollout"}, args, []string{"--to", "agent:" + r.Agent, "--no-retry"})...)
	r.Within(upgradeTime, "the rollout ends", func() bool {
		r.RunJSON(&made, "rollout", "show", made.ID)
		return made.State == "done" || made.State == "halted"
	})
	return r.CommandOf(made, r.Agent)
}
