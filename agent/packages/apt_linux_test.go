package packages

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/agent/install/installtest"
	"redflag/api"
	"redflag/internal/testing/tier"
)

// aptRoot is a private root with version 1.0 of a package, and a source of the
// machine's own that has the given one; the real apt works on it.
func aptRoot(t *testing.T, version string) (*Machine, installtest.Box) {
	t.Helper()
	tier.Programs(t, "apt-get")
	s := Of(&system.System{})
	b := installtest.Box{Dir: t.TempDir()}
	b.NeedDpkg(t)
	require.NoError(t, os.Chmod(b.Dir, 0o755))
	for _, dir := range []string{"lists/partial", "archives/partial", "etc", "source"} {
		require.NoError(t, os.MkdirAll(b.Path(dir), 0o755))
	}
	write := func(name string, content []byte) { require.NoError(t, os.WriteFile(b.Path(name), content, 0o644)) }
	write("old.deb", installtest.Deb(t, "1.0"))
	dpkg := append(b.DpkgArgs(), "--install", b.Path("old.deb"))
	output, err := exec.Command("dpkg", dpkg...).CombinedOutput()
	require.NoError(t, err, string(output))

	next := installtest.Deb(t, version)
	write("source/next.deb", next)
	write("source/Packages", fmt.Appendf(nil, "Package: redflag-probe\nVersion: %s\nArchitecture: all\nMaintainer: nobody <nobody@example.invalid>\nDescription: a probe\nFilename: ./next.deb\nSize: %d\nSHA256: %x\n", version, len(next), sha256.Sum256(next)))
	write("etc/sources.list", []byte("deb [trusted=yes] file:"+b.Path("source")+" ./\n"))
	s.Apt = []string{
		"-o", "Dir::Etc=" + b.Path("etc"), "-o", "Dir::Etc::sourceparts=-", "-o", "Dir::State::lists=" + b.Path("lists"),
		"-o", "Dir::Cache=" + b.Path("."), "-o", "Dir::Cache::archives=" + b.Path("archives"), "-o", "Dir::Log=" + b.Path("."),
		"-o", "Dir::State::status=" + b.Path("root/var/lib/dpkg/status"), "-o", "Dir::State::extended_states=" + b.Path("extended"),
		"-o", "APT::Sandbox::User=root",
	}
	s.Dpkg = b.DpkgArgs()
	for _, a := range b.DpkgArgs() {
		s.Apt = append(s.Apt, "-o", "DPkg::Options::="+a)
	}
	output, err = exec.Command(filepath.Join("/usr/bin", "apt-get"), append(s.Apt, "--quiet", "update")...).CombinedOutput()
	require.NoError(t, err, string(output))
	return s, b
}

// TestScanByTheRealApt scans a private root that lacks an update.
func TestScanByTheRealApt(t *testing.T) {
	s, b := aptRoot(t, "1.1-2~x1")
	inv := s.Scan(t.Context())
	require.Empty(t, inv.Problem)
	next, err := os.ReadFile(b.Path("source/next.deb"))
	require.NoError(t, err)
	require.Equal(t, []api.PackageUpdate{{
		Name: "redflag-probe", Installed: "1.0", Candidate: "1.1-2~x1", Arch: "all",
		SHA256: fmt.Sprintf("%x", sha256.Sum256(next)), Size: int64(len(next)),
	}}, inv.Updates)
}

// TestScanNamesFiles scans a machine whose source is an HTTP server, where the new version of
// a package needs another package.
func TestScanNamesFiles(t *testing.T) {
	s, b := aptRoot(t, "1.1")
	source := httptest.NewServer(http.FileServer(http.Dir(b.Path("source"))))
	t.Cleanup(source.Close)
	stanza := func(name, fields string) string {
		return "Package: " + name + "\nVersion: 1:2.0\nArchitecture: all\nMaintainer: nobody <nobody@example.invalid>\nDescription: a probe\n" +
			fields + "Filename: pool/" + name + ".deb\nSize: 7\nSHA256: " + strings.Repeat("a", 64) + "\n\n"
	}
	write := func(name, content string) { require.NoError(t, os.WriteFile(b.Path(name), []byte(content), 0o644)) }
	write("source/Packages", stanza("redflag-probe", "Depends: redflag-new\n")+stanza("redflag-new", ""))
	write("etc/sources.list", "deb [trusted=yes] "+strings.Replace(source.URL, "http://", "http://user:secret@", 1)+" ./\n")
	write("extended", "Package: redflag-probe\nArchitecture: all\nAuto-Installed: 1\n")
	output, err := exec.Command("/usr/bin/apt-get", append(s.Apt, "--quiet", "update")...).CombinedOutput()
	require.NoError(t, err, string(output))

	inv := s.Scan(t.Context())
	require.Empty(t, inv.Problem)
	update := func(name, installed string) api.PackageUpdate {
		return api.PackageUpdate{
			Name: name, Installed: installed, Candidate: "1:2.0", Arch: "all", Auto: true,
			URL: source.URL + "/pool/" + name + ".deb", SHA256: strings.Repeat("a", 64), Size: 7,
		}
	}
	probe := update("redflag-probe", "1.0")
	probe.Vendor = strings.TrimPrefix(source.URL, "http://")
	require.ElementsMatch(t, []api.PackageUpdate{probe, update("redflag-new", "")}, inv.Updates)
	require.Equal(t, 1, inv.Pending)
	require.Equal(t, []api.PackageIndex{{URL: source.URL + "/./InRelease", Lists: []string{"Packages"}, Unchecked: true}}, inv.Indexes)
	require.Equal(t, []string{strings.TrimPrefix(source.URL, "http://")}, inv.Sources)
}
