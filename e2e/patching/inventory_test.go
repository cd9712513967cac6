//go:build linux

package patching

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// fixes waits until the nodes have read which fixes an agent lacks, and returns them by package.
func fixes(r *harness.PrivateRoot) map[string]api.Fixes {
	r.T.Helper()
	var list api.PatchList
	r.Eventually("the changelogs are read", func() bool {
		r.RunJSON(&list, "patches", "--agent", r.Agent)
		return list.Unread == 0
	})
	out := map[string]api.Fixes{}
	for _, p := range list.Items {
		out[p.Package] = p.Fixes
	}
	return out
}

// TestInventoryDoc types the commands of the operators' page for the day of a CVE. Then the node that the machine
// polled, and that has read and recorded everything, is lost for good.
func TestInventoryDoc(t *testing.T) {
	tier.Release(t, "has a machine with apt and several nodes")
	t.Parallel()
	harness.NeedPrivateRoots(t)
	thisMonth := func() string { return time.Now().UTC().Format("2006-01") }
	firstMonth := thisMonth()
	m := harness.NewMesh(t)
	m.Found()
	r := harness.NewPrivateRootOf(m)
	s := harness.NewPatchSource(t, r)
	s.Release("5.6.1-1", harness.Deb{Name: "xz-utils"})
	s.Release("3.0.20-1", harness.Deb{Name: "libssl3", Source: "openssl"}, harness.Deb{Name: "openssl"})
	s.Use(r)
	r.Must("apt-get -q update && apt-get -qy install xz-utils libssl3 openssl")
	const entry = "src (%s) stable; urgency=%s\n\n  * Fix %s.\n\n"
	s.Release("3.0.22-1", harness.Deb{Name: "libssl3", Source: "openssl", Files: map[string]string{
		"usr/share/doc/libssl3/changelog.Debian": fmt.Sprintf(entry+entry+entry,
			"3.0.22-1", "medium", "CVE-2026-54874", "3.0.21-1", "high", "CVE-2026-0021", "3.0.20-1", "critical", "CVE-2026-0020"),
	}}, harness.Deb{Name: "openssl", DocsIn: "libssl3"})
	s.Release("5.6.3-1", harness.Deb{Name: "xz-utils", Preinst: `[ "$1" != upgrade ]`, Files: map[string]string{
		"usr/share/doc/xz-utils/changelog.Debian": fmt.Sprintf(entry, "5.6.3-1", "low", "CVE-2026-0563"),
	}})
	r.Must("apt-get -q update")
	m.Run("settings", "set", "mirror.changelogs=false")
	r.Scan()
	require.Contains(t, fixes(r)["libssl3"].Incomplete, "mirror.changelogs is off")
	require.Empty(t, s.Requests("libssl3", "3.0.22-1"))
	m.Run("settings", "set", "mirror.changelogs=true")
	ssl := api.Fixes{CVEs: []string{"CVE-2026-54874", "CVE-2026-0021"}, CVECount: 2, Severity: api.FixHigh}
	require.Equal(t, map[string]api.Fixes{"libssl3": ssl, "openssl": ssl, "xz-utils": {
		CVEs: []string{"CVE-2026-0563"}, CVECount: 1, Severity: api.FixLow, Incomplete: "the changelog does not reach back to the installed version",
	}}, fixes(r))
	require.NotContains(t, m.Run("patches", "--cve", "CVE-2026-0020"), r.Agent, "the machine has that fix")

	steps := harness.ShBlocks(t, harness.Repository+"/docs/operations/inventory.md")
	want := []string{`(?s)xz-utils +5.6.1-1 .*,libssl3,3.0.20-1,`, r.Agent + ` .* libssl3, openssl`, `The fix for CVE-2026-54874 is running on 1 machine`, `eu +1 +0 % +1 +0 +0 +2 `, `(?s)linux-image.* valid .* withdrawn by `, `wrote`}
	var printed []string
	for _, step := range steps {
		printed = append(printed, m.Sh("cd "+m.Dir+"\n"+step))
	}
	for _, pattern := range want {
		require.Regexp(t, pattern, strings.Join(printed, "\n"))
	}
	require.Equal(t, "3.0.22-1 install ok installed", r.Dpkg("libssl3"))
	require.Len(t, s.Requests("libssl3", "3.0.22-1"), 1, "one download for the changelog and the install")
	require.Regexp(t, `published patches \S+-fix.cve-2026-54874`, m.Sh("cat "+m.Path("audit.csv")))
	require.Equal(t, "[]", m.Run("audit", "--json", "--since", time.Now().Add(time.Hour).Format(time.RFC3339)))
	r.Approve("2026-12.2", "--rehearse-within", "0")
	r.WantState("failed", r.RollOut("patches", "2026-12.2"))

	other := m.Node("n2", "us", "--join", m.First.Runtime.Mesh, "--token", m.Run("token", "create", "--kind", "node")).Runtime.API
	m.Eventually("the new node has the history", func() bool {
		out, _, _ := m.Try("compliance", "--server", other)
		failed, _, _ := m.Try("commands", "--failed", "--server", other)
		return regexp.MustCompile(want[3]).MatchString(out) && strings.Contains(failed, r.Agent)
	})
	m.First.Kill()
	require.Regexp(t, `libssl3 +3.0.22-1`, m.Run("packages", "--server", other))
	var tables []string
	for _, month := range slices.Compact([]string{firstMonth, thisMonth()}) {
		var files map[string]string
		m.RunJSON(&files, "report", "--month", month, "--dir", m.Dir, "--server", other)
		tables = append(tables, m.Sh("cat "+files["csv"]))
	}
	for _, row := range []string{
		`patched,root\d+,eu,,libssl3,all,3.0.20-1,3.0.22-1,high,CVE-2026-54874 CVE-2026-0021,`,
		`missing,root\d+,eu,,xz-utils,`, `approved,.*-fix.cve-2026-54874.\w+,\w+,`, `failed,root\d+,.*,2026-12.2,`,
	} {
		require.Regexp(t, row, strings.Join(tables, "\n"))
	}
}

// TestAdvisoriesOfRPM takes the CVEs from a package's changelog and its repository's advisories.
func TestAdvisoriesOfRPM(t *testing.T) {
	t.Parallel()
	s, r := harness.NewRPMSource(t), harness.NewPrivateRoot(t)
	s.Use(r)
	r.Allow(s.Host)
	s.Publish("1.0", map[string]int{"advised": 1})
	r.Must("rm /usr/bin/apt-get && dnf -qy install advised")
	var advisories strings.Builder
	for i, severity := range []string{"Critical", "Important", "Low", "Critical"} {
		fmt.Fprintf(&advisories, `<update type="security"><id>SA-%d</id><severity>%s</severity><references><reference type="cve" id="CVE-2026-100%[1]d"/></references>
<pkglist><collection><package name="advised" version="%[1]d.0" release="1" arch="noarch"/></collection></pkglist></update>`, i+1, severity)
	}
	const entry = "* Mon Dec 07 2026 nobody <nobody@example.invalid> - %d.0-1\n- Fix CVE-2026-200%[1]d\n"
	s.Changelog = fmt.Sprintf(entry, 3) + fmt.Sprintf(entry, 1)
	s.Publish("3.0", map[string]int{"advised": 1})
	s.Sh(`echo '<updates>` + advisories.String() + `</updates>' > updateinfo.xml; modifyrepo_c updateinfo.xml www/repodata
gpg --homedir $gpg --batch --yes --armor --detach-sign www/repodata/repomd.xml`)
	r.Must("dnf -q makecache")
	r.Scan()
	require.Equal(t, api.Fixes{CVEs: []string{"CVE-2026-2003", "CVE-2026-1003", "CVE-2026-1002"}, CVECount: 3, Severity: api.FixHigh}, fixes(r)["advised"])
	require.Regexp(t, `advised +1.0-1 +noarch +rpm`, r.Run("packages", "--agent", r.Agent))
}
