//go:build linux

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// fixes waits until the nodes have read what an agent lacks, and returns it by package.
func (r *privateRoot) fixes() map[string]api.Fixes {
	r.t.Helper()
	var list api.PatchList
	r.eventually("the changelogs are read", func() bool {
		r.runJSON(&list, "patches", "--agent", r.agent)
		return list.Unread == 0
	})
	out := map[string]api.Fixes{}
	for _, p := range list.Items {
		out[p.Package] = p.Fixes
	}
	return out
}

// TestInventoryDoc types the operators' page on the day of a CVE. Then the node that the machine
// polled, and that has read and recorded everything, is lost for good.
func TestInventoryDoc(t *testing.T) {
	t.Parallel()
	needPrivateRoots(t)
	m := newMesh(t)
	m.found()
	r := newPrivateRootOf(m)
	s := newPatchSource(t, r)
	s.release("5.6.1-1", deb{name: "xz-utils"})
	s.release("3.0.20-1", deb{name: "libssl3", source: "openssl"}, deb{name: "openssl"})
	s.use(r)
	r.must("apt-get -q update && apt-get -qy install xz-utils libssl3 openssl")
	const entry = "src (%s) stable; urgency=%s\n\n  * Fix %s.\n\n"
	s.release("3.0.22-1", deb{name: "libssl3", source: "openssl", files: map[string]string{
		"usr/share/doc/libssl3/changelog.Debian": fmt.Sprintf(entry+entry+entry,
			"3.0.22-1", "medium", "CVE-2026-54874", "3.0.21-1", "high", "CVE-2026-0021", "3.0.20-1", "critical", "CVE-2026-0020"),
	}}, deb{name: "openssl", docsIn: "libssl3"})
	s.release("5.6.3-1", deb{name: "xz-utils", preinst: `[ "$1" != upgrade ]`, files: map[string]string{
		"usr/share/doc/xz-utils/changelog.Debian": fmt.Sprintf(entry, "5.6.3-1", "low", "CVE-2026-0563"),
	}})
	r.must("apt-get -q update")
	m.run("settings", "set", "mirror.changelogs=false")
	r.scan()
	require.Contains(t, r.fixes()["libssl3"].Incomplete, "mirror.changelogs is off")
	require.Empty(t, s.requests("libssl3", "3.0.22-1"))
	m.run("settings", "set", "mirror.changelogs=true")
	ssl := api.Fixes{CVEs: []string{"CVE-2026-54874", "CVE-2026-0021"}, CVECount: 2, Severity: api.FixHigh}
	require.Equal(t, map[string]api.Fixes{"libssl3": ssl, "openssl": ssl, "xz-utils": {
		CVEs: []string{"CVE-2026-0563"}, CVECount: 1, Severity: api.FixLow, Incomplete: "the changelog does not reach back to the installed version",
	}}, r.fixes())
	require.NotContains(t, m.run("patches", "--cve", "CVE-2026-0020"), r.agent, "the machine has that fix")

	steps := shBlocks(t, "../docs/operations/inventory.md")
	want := []string{`(?s)xz-utils +5.6.1-1 .* libssl3 `, r.agent + ` .* libssl3, openssl`, `2026-12.1: 2 packages`, `eu +1 +0 % +1 +0 +0 +2 `, `wrote`}
	require.Len(t, steps, len(want))
	for i, step := range steps {
		out := m.sh("cd " + m.dir + "\n" + step)
		require.Regexp(t, want[i], out)
	}
	require.Equal(t, "3.0.22-1 install ok installed", r.dpkg("libssl3"))
	require.Len(t, s.requests("libssl3", "3.0.22-1"), 1, "one download for the changelog and the install")
	require.Contains(t, m.sh("cat "+m.path("audit.csv")), "published patches 2026-12.1")
	require.Equal(t, "[]", m.run("audit", "--json", "--since", time.Now().Add(time.Hour).Format(time.RFC3339)))
	r.approve("2026-12.2", "--rehearse-within", "0")
	r.wantState("failed", r.rollOut("patches", "2026-12.2"))

	other := m.node("n2", "us", "--join", m.first.runtime.Mesh, "--token", m.run("token", "create", "--kind", "node")).runtime.API
	m.eventually("the new node has the history", func() bool {
		out, _, _ := m.try("compliance", "--server", other)
		failed, _, _ := m.try("commands", "--failed", "--server", other)
		return regexp.MustCompile(want[3]).MatchString(out) && strings.Contains(failed, r.agent)
	})
	m.first.kill()
	require.Regexp(t, `libssl3 +3.0.22-1`, m.run("packages", "--server", other))
	var files map[string]string
	m.runJSON(&files, "report", "--dir", m.dir, "--server", other)
	table := m.sh("cat " + files["csv"])
	for _, row := range []string{
		`patched,root\d+,eu,,libssl3,all,3.0.20-1,3.0.22-1,high,CVE-2026-54874 CVE-2026-0021,`,
		`missing,root\d+,eu,,xz-utils,`, `approved,.*,2026-12.1,\w+,`, `failed,root\d+,.*,2026-12.2,`,
	} {
		require.Regexp(t, row, table)
	}
}

// TestAdvisoriesOfRPM takes the CVEs from a package's changelog and its repository's advisories.
func TestAdvisoriesOfRPM(t *testing.T) {
	t.Parallel()
	s, r := newRPMSource(t), newPrivateRoot(t)
	s.use(r)
	r.allow(s.host)
	s.publish("1.0", map[string]int{"advised": 1})
	r.must("rm /usr/bin/apt-get && dnf -qy install advised")
	var advisories strings.Builder
	for i, severity := range []string{"Critical", "Important", "Low", "Critical"} {
		fmt.Fprintf(&advisories, `<update type="security"><id>SA-%d</id><severity>%s</severity><references><reference type="cve" id="CVE-2026-100%[1]d"/></references>
<pkglist><collection><package name="advised" version="%[1]d.0" release="1" arch="noarch"/></collection></pkglist></update>`, i+1, severity)
	}
	const entry = "* Mon Dec 07 2026 nobody <nobody@example.invalid> - %d.0-1\n- Fix CVE-2026-200%[1]d\n"
	s.changelog = fmt.Sprintf(entry, 3) + fmt.Sprintf(entry, 1)
	s.publish("3.0", map[string]int{"advised": 1})
	s.sh(`echo '<updates>` + advisories.String() + `</updates>' > updateinfo.xml; modifyrepo_c updateinfo.xml www/repodata
gpg --homedir $gpg --batch --yes --armor --detach-sign www/repodata/repomd.xml`)
	r.must("dnf -q makecache")
	r.scan()
	require.Equal(t, api.Fixes{CVEs: []string{"CVE-2026-2003", "CVE-2026-1003", "CVE-2026-1002"}, CVECount: 3, Severity: api.FixHigh}, r.fixes()["advised"])
	require.Regexp(t, `advised +1.0-1 +noarch +rpm`, r.run("packages", "--agent", r.agent))
}

// TestInventoryOfAFleet asks who has xz 5.6.1, after the agents and their node are gone, on a node that
// has joined since. REDFLAG_INVENTORY sets the number of agents for a measurement.
func TestInventoryOfAFleet(t *testing.T) {
	t.Parallel()
	agents, err := strconv.Atoi(os.Getenv("REDFLAG_INVENTORY"))
	measured := err == nil
	if !measured {
		agents = 200
	}
	m := newMesh(t)
	nodes := m.cluster()
	m.run("settings", "set", "poll.idle=1m", "poll.budget=5000", "poll.connections=1000", "enrol.budget=5000")
	f := m.fleet(fleetRun{agents: agents, interval: time.Minute}, nodes["n2"], "--packages", "600", "--region", "us")
	t.Logf("%d agents enrolled and reported in %.0f s", agents, f.enrolled())
	memory := f.windows(time.Second).MaxRSS
	var took time.Duration
	complete := func(node *proc) {
		m.eventually("the inventory is complete", func() bool {
			began := time.Now()
			out, _, _ := m.try("packages", "--name", "xz-utils", "--version", "5.6.1", "--server", node.runtime.API)
			took = time.Since(began)
			return strings.Contains(out, fmt.Sprintf("Found on %d of %d machines.", (agents+99)/100, agents))
		})
	}
	complete(nodes["n2"])
	answer := took
	all := m.run("packages", "--json", "--server", nodes["n2"].runtime.API)
	f.stop()
	complete(nodes["n3"])
	nodes["n2"].kill()
	require.NoError(t, os.RemoveAll(m.path("n2")))

	n4 := m.node("n4", "us", "--join", m.first.runtime.Mesh, "--token", m.run("token", "create", "--kind", "node"))
	complete(n4)
	require.Equal(t, all, m.run("packages", "--json", "--server", n4.runtime.API))
	n4.stop()
	file, err := os.Stat(filepath.Join(m.path("n4"), "observed.db"))
	require.NoError(t, err)
	each := file.Size() / int64(agents)
	t.Logf("answer in %s, %d bytes a machine, node memory at most %d MiB", answer, each, memory>>20)
	if measured {
		require.Less(t, answer, time.Second)
		require.Less(t, each, int64(1000))
		require.Less(t, memory, int64(1500<<20))
	}
}
