// Package installtest provides a simulated machine in a directory, and payloads for every kind of installer.
//
// It is used by the tests of the engine and of the agent, and must never depend on how the installers work.
package installtest

import (
	"archive/tar"
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/packages/transaction"
	"redflag/internal/testing/tier"
)

// The agent runs package managers through a helper process, for which it starts its own binary again. In tests that
// is the test binary, so it must be able to act as the helper.
func init() {
	if n := len(transaction.HelperArgs); len(os.Args) == n+2 && slices.Equal(os.Args[1:n+1], transaction.HelperArgs) {
		if err := transaction.Help(os.Args[n+1]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
}

// Box is a simulated machine for tests, whose files are all below Dir.
type Box struct{ Dir string }

// Path returns a path on the machine.
func (b Box) Path(elem ...string) string {
	return filepath.Join(append([]string{b.Dir}, elem...)...)
}

// Write writes a file on the machine.
func (b Box) Write(tb testing.TB, name, content string) {
	tb.Helper()
	require.NoError(tb, os.WriteFile(b.Path(name), []byte(content), 0o600))
}

// Read returns the content of a file.
func Read(tb testing.TB, path string) string {
	tb.Helper()
	b, err := os.ReadFile(path)
	require.NoError(tb, err)
	return string(b)
}

// DpkgArgs returns the arguments that make dpkg work on the test machine's root directory, without fsync.
func (b Box) DpkgArgs() []string {
	return []string{"--root=" + b.Path("root"), "--force-not-root", "--force-bad-path", "--force-unsafe-io", "--force-script-chrootless"}
}

// Bundle packs files into a tar.
func Bundle(tb testing.TB, files map[string]string) []byte {
	tb.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for name, content := range files {
		require.NoError(tb, w.WriteHeader(&tar.Header{Name: name, Typeflag: tar.TypeReg, Mode: 0o755, Size: int64(len(content))}))
		_, err := io.WriteString(w, content)
		require.NoError(tb, err)
	}
	require.NoError(tb, w.Close())
	return b.Bytes()
}

// Deb builds a Debian package with a single file, whose content is the version.
func Deb(tb testing.TB, version string) []byte {
	tb.Helper()
	return DebWith(tb, version, nil)
}

// DebWith builds the same package with more files, by path: DEBIAN/postinst is the
// script that runs after its installation. Scripts find the root in $DPKG_ROOT.
func DebWith(tb testing.TB, version string, files map[string]string) []byte {
	tb.Helper()
	return DebNamed(tb, "redflag-probe", version, files)
}

// DebNamed builds a Debian package with the given name, version and additional files.
func DebNamed(tb testing.TB, name, version string, files map[string]string) []byte {
	tb.Helper()
	tier.Programs(tb, "dpkg-deb")
	dir := tb.TempDir()
	write := func(name, content string) {
		path := filepath.Join(dir, "pkg", name)
		mode := os.FileMode(0o644)
		if strings.HasPrefix(content, "#!") {
			mode = 0o755
		}
		require.NoError(tb, os.MkdirAll(filepath.Dir(path), 0o755))
		require.NoError(tb, os.WriteFile(path, []byte(content), mode))
	}
	write("DEBIAN/control", "Package: "+name+"\nVersion: "+version+"\nArchitecture: all\nMaintainer: nobody <nobody@example.invalid>\nDescription: a probe\n")
	write("usr/share/"+name+"/version", version)
	for name, content := range files {
		write(name, content)
	}
	out := filepath.Join(dir, "out.deb")
	output, err := exec.CommandContext(tb.Context(), "dpkg-deb", "-Zgzip", "--root-owner-group", "--build", filepath.Join(dir, "pkg"), out).CombinedOutput()
	require.NoError(tb, err, string(output))
	b, err := os.ReadFile(out)
	require.NoError(tb, err)
	return b
}

// Dpkg runs dpkg on the private root, as an administrator does.
func (b Box) Dpkg(tb testing.TB, args ...string) {
	tb.Helper()
	output, err := exec.CommandContext(tb.Context(), "dpkg", append(b.DpkgArgs(), args...)...).CombinedOutput()
	require.NoError(tb, err, string(output))
}

// InstallByHand installs a package as an administrator does, with some options of dpkg.
func (b Box) InstallByHand(tb testing.TB, deb []byte, options ...string) {
	tb.Helper()
	require.NoError(tb, os.WriteFile(b.Path("hand.deb"), deb, 0o600))
	b.Dpkg(tb, append(options, "--install", b.Path("hand.deb"))...)
}

// Packages lists the name, version and status of each package that dpkg has.
func (b Box) Packages(tb testing.TB) string {
	tb.Helper()
	out, err := exec.CommandContext(tb.Context(), "dpkg-query", "--root="+b.Path("root"), "--show", "--showformat=${Package} ${Version} ${db:Status-Status}\n").Output()
	require.NoError(tb, err)
	return strings.TrimSpace(string(out))
}

// NeedDpkg creates an empty dpkg database in the test machine's root directory. It skips the test if dpkg cannot
// run.
func (b Box) NeedDpkg(tb testing.TB) {
	tb.Helper()
	tier.Programs(tb, "dpkg", "dpkg-deb")
	tier.Root(tb)
	for _, dir := range []string{"root/var/lib/dpkg/info", "root/var/lib/dpkg/updates", "root/var/log"} {
		require.NoError(tb, os.MkdirAll(b.Path(dir), 0o755))
	}
	require.NoError(tb, os.WriteFile(b.Path("root/var/lib/dpkg/status"), nil, 0o644))
}

// DpkgVersion returns the installed version of the test package, or "none". If dpkg's database and the file on disk
// disagree, it returns a text that begins with "between".
func (b Box) DpkgVersion(tb testing.TB) string {
	tb.Helper()
	out, err := exec.CommandContext(tb.Context(), "dpkg-query", "--root="+b.Path("root"), "--show", "--showformat=${db:Status-Status} ${Version}", "redflag-probe").Output()
	if err != nil {
		return "none"
	}
	file, err := os.ReadFile(b.Path("root/usr/share/redflag-probe/version"))
	status, version, _ := strings.Cut(string(out), " ")
	if err != nil || status != "installed" || string(file) != version {
		return "between: " + string(out) + " with " + string(file)
	}
	return version
}

// FilesModule is an update module in the style of Mender's. It copies the payload from files/ into the file "live"
// of the test machine.
const FilesModule = `#!/bin/sh
set -e
STATE="$1"
FILES="$2"
dest="$FILES/../../../live"
case "$STATE" in
  NeedsArtifactReboot) echo "No" ;;
  SupportsRollback) echo "Yes" ;;
  ArtifactInstall)
    test "$(cat version)" = 3
    if test -f "$dest" && ! test -f "$FILES/tmp/backup"; then cp "$dest" "$FILES/tmp/backup.new"; mv "$FILES/tmp/backup.new" "$FILES/tmp/backup"; fi
    : > "$dest"
    cat "$FILES"/files/* > "$dest"
    ;;
  ArtifactRollback)
    if test -f "$FILES/tmp/backup"; then cp "$FILES/tmp/backup" "$dest.new"; mv "$dest.new" "$dest"; fi
    ;;
esac
exit 0
`

// Scripts returns a bundle of scripts that writes its version into the file "live" of the test machine. The write is
// deliberately not atomic.
func Scripts(tb testing.TB, version string) []byte {
	tb.Helper()
	return Bundle(tb, map[string]string{
		"pre":      "#!/bin/sh\nset -e\ntest -n \"$REDFLAG_VERSION\"\n",
		"install":  "#!/bin/sh\nset -e\n: > \"$REDFLAG_STATE_DIR/../../../live\"\nprintf %s " + version + " > \"$REDFLAG_STATE_DIR/../../../live\"\n",
		"verify":   "#!/bin/sh\ntest \"$(cat \"$REDFLAG_STATE_DIR/../../../live\")\" = " + version + "\n",
		"commit":   "#!/bin/sh\nexit 0\n",
		"rollback": "#!/bin/sh\nset -e\nprintf %s \"$REDFLAG_PREVIOUS\" > \"$REDFLAG_STATE_DIR/../../../live.new\"\nmv \"$REDFLAG_STATE_DIR/../../../live.new\" \"$REDFLAG_STATE_DIR/../../../live\"\n",
	})
}

// Module puts an update module into the directory modules.
func (b Box) Module(tb testing.TB, name, script string) {
	tb.Helper()
	require.NoError(tb, os.MkdirAll(b.Path("modules"), 0o755))
	require.NoError(tb, os.WriteFile(b.Path("modules", name), []byte(script), 0o755))
}
