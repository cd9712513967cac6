package changelog

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/distro/sources/repomd"
	"redflag/internal/testing/tier"
)

// build runs a script that writes the file "package" with a tool.
func build(tb testing.TB, tool, script, input string) []byte {
	tb.Helper()
	tier.Programs(tb, tool)
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir, cmd.Stdin = tb.TempDir(), strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	require.NoError(tb, err, "%s", out)
	b, err := os.ReadFile(cmd.Dir + "/package")
	require.NoError(tb, err)
	return b
}

// buildDeb builds the package lib. docs is a script that gets the changelog in usr/share/doc. Each
// entry is "VERSION URGENCY TEXT".
func buildDeb(tb testing.TB, compression, control, docs string, entries ...string) []byte {
	tb.Helper()
	var text strings.Builder
	for _, e := range entries {
		f := strings.SplitN(e, " ", 3)
		fmt.Fprintf(&text, "src (%s) stable; urgency=%s\n\n  * %s\n\n -- nobody <nobody@example.invalid>  Mon, 07 Dec 2026 10:00:00 +0000\n\n", f[0], f[1], f[2])
	}
	return build(tb, "dpkg-deb", `umask 022; mkdir -p p/DEBIAN p/usr/share/doc/lib; (cd p/usr/share/doc; `+docs+`)
printf 'Package: lib\nArchitecture: all\n`+control+`\n' > p/DEBIAN/control; dpkg-deb -Z`+compression+` --build p package`, text.String())
}

const usualDocs = "gzip > lib/changelog.Debian.gz; echo CVE-1999-0001 | gzip > lib/changelog.gz"

var history = []string{
	"1.0-4 medium Fix CVE-2026-10004 and cve-2026-9004.", "1.0-3 critical Fix the build.",
	"1.0-2 HIGH Add CVE-2025-{0002,0003}.patch", "1.0-1 emergency Fix CVE-2024-0001",
}

func brief(f api.Fixes) string {
	return strings.TrimSpace(fmt.Sprintln(strings.ReplaceAll(strings.Join(f.CVEs, " "), "CVE-", ""), f.Severity, f.Incomplete))
}

const cut = " the changelog does not reach back to the installed version"

func TestDeb(t *testing.T) {
	const last, all = "2026-10004 2026-9004 medium", "2026-10004 2026-9004 2025-0003 2025-0002 high"
	for _, c := range []struct {
		name, compression, control, docs string
		entries                          []string
		want                             map[string]string // by installed version
	}{
		{"usual", "xz", "Version: 1.0-4", usualDocs, history, map[string]string{
			"1.0-1": all, "1.0-2": last, "1.0-2+b3": last, "1.0-2+local1": last, "1.0-2~bpo12+1": last, "1.0-4": "",
		}},
		{"cut like Ubuntu's", "zstd", "Version: 1.0-4", usualDocs, history[:2], map[string]string{"1.0-1": last + cut, "1.0-3": last}},
		{"cut in a line", "gzip", "Version: 1.0-4", "head -c 100 > lib/changelog.Debian", history, map[string]string{"1.0-1": last + cut}},
		{"native", "none", "Version: 1.0-4", "gzip > lib/changelog.gz", history, map[string]string{"1.0-1": all}},
		{"rebuilt", "gzip", `Version: 1.0-4+b2\nSource: src (1.0-4)`, usualDocs, history, map[string]string{"1.0-4+b1": "", "1.0-2": last}},
		{"own epoch", "gzip", `Version: 1:1.0-4\nSource: src (1.0-4)`, usualDocs, history, map[string]string{"1:1.0-1": all}},
		{"own version", "gzip", `Version: 2:7.7-4\nSource: src (1.0-4)`, usualDocs, history, map[string]string{"2:7.7-1": all, "2:7.6-1": last + cut}},
		{"signed kernel", "gzip", `Version: 1.0-5\nSource: src (1.0+5)`, usualDocs, append([]string{"1.0+5 high Sign."}, history...), map[string]string{"1.0-1": all}},
		{"linked directory", "gzip", "Version: 1.0-4", "rmdir lib; ln -s base lib", nil, map[string]string{"1.0-1": "the changelog is in the package base"}},
		{"linked file", "gzip", "Version: 1.0-4", "ln -s ../base/changelog.Debian.gz lib", nil, map[string]string{"1.0-1": "the changelog is in the package base"}},
		{"none", "gzip", "Version: 1.0-4", "true", nil, map[string]string{"1.0-1": "the package has no changelog"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			log, err := ReadDeb(bytes.NewReader(buildDeb(t, c.compression, c.control, c.docs, c.entries...)))
			require.NoError(t, err)
			for installed, want := range c.want {
				require.Equal(t, want, brief(log.DebFixes(installed)), installed)
			}
		})
	}
}

func buildRPM(tb testing.TB) []byte {
	tb.Helper()
	return build(tb, "rpmbuild", `cat > spec; rpmbuild -bb --define "_topdir $PWD" spec; mv RPMS/noarch/*.rpm package`, `Name: lib
Epoch: 1
Version: 3.0
Release: 27.el9
Summary: a test
License: none
BuildArch: noarch
%description
%files
%changelog
* Thu Dec 10 2026 nobody <nobody@example.invalid> - 1:3.0-27
- Resolves: CVE-2026-0027
* Wed Dec 09 2026 nobody <nobody@example.invalid> [3.0-26.el9]
- net: fix a leak {CVE-2026-0026}
* Tue Dec 08 2026 nobody <nobody@example.invalid> 3.0-25.1
- Fix CVE-2026-0025
`)
}

func TestRPM(t *testing.T) {
	file, log := buildRPM(t), &Log{Kind: api.PackageRPM, Version: "1:3.0-27.el9"}
	require.Error(t, log.ReadRPM(bytes.NewReader(file[:len(file)/2])))
	require.NoError(t, log.ReadRPM(bytes.NewReader(file)))
	require.Equal(t, "2026-0027 2026-0026", brief(log.RPMFixes("1:3.0-25.el9_3.1")))

	log.Advise("1:3.0-26.el9", &repomd.Advisory{Security: true, Severity: "Important", References: []string{"CVE-2026-0126"}, Text: "unlike CVE-2020-0001"})
	log.Advise("1:3.0-27.el9", &repomd.Advisory{Security: true, Severity: "moderate", Text: "Security fix for CVE-2026-0127"})
	log.Advise("1:3.0-28.el9", &repomd.Advisory{Security: true, Severity: "Critical", References: []string{"CVE-2026-0128"}})
	require.Equal(t, "2026-0127 2026-0027 medium", brief(log.RPMFixes("1:3.0-26.el9")))
	require.Equal(t, "2026-0127 2026-0126 2026-0027 2026-0026 2026-0025 high"+cut, brief(log.RPMFixes("1:3.0-20.el9")))
}

func requireCVEs(t *testing.T, f api.Fixes) {
	t.Helper()
	for _, id := range f.CVEs {
		_, err := api.ParseCVE(id)
		require.NoError(t, err)
	}
}

func FuzzDeb(f *testing.F) {
	f.Add(buildDeb(f, "none", "Version: 1.0-4", "cat > lib/changelog.Debian", history...), "1.0-1")
	f.Add([]byte("!<arch>\ncontrol.tar.xz  0           0     0     100644  4         `\n\xfd7zXZ\x00"), "1")
	f.Fuzz(func(t *testing.T, b []byte, installed string) {
		if log, err := ReadDeb(bytes.NewReader(b)); err == nil {
			requireCVEs(t, log.DebFixes(installed))
		}
	})
}

func FuzzRPM(f *testing.F) {
	f.Add(buildRPM(f), "3.0-26")
	f.Fuzz(func(t *testing.T, b []byte, installed string) {
		if log := (&Log{Kind: api.PackageRPM, Version: "3.0-27"}); log.ReadRPM(bytes.NewReader(b)) == nil {
			requireCVEs(t, log.RPMFixes(installed))
		}
	})
}

func TestAdvisoriesOfAnUnreadPackageAreIncomplete(t *testing.T) {
	log := Log{Kind: api.PackageRPM, Version: "2-1", Unread: true}
	log.Advise("2-1", &repomd.Advisory{References: []string{"CVE-2026-0001"}})
	require.Len(t, log.RPMFixes("1-1").CVEs, 1)
	require.NotEmpty(t, log.RPMFixes("1-1").Incomplete)
}
