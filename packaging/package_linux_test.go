package packaging

import (
	"bytes"
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/tier"
)

// rpmArchitectures has the names of architectures that rpm does not share with Go.
var rpmArchitectures = map[string]string{"amd64": "x86_64", "arm64": "aarch64"}

// brought lists files that both package formats contain.
var brought = []string{
	"/usr/bin/redflag", "/usr/lib/systemd/system/redflag-agent.service", "/usr/lib/systemd/system/redflag-node.service",
	"/usr/share/man/man1/redflag.1.gz", "/usr/share/bash-completion/completions/redflag",
	"/etc/redflag/agent.yaml.example", "/etc/redflag/node.yaml.example",
	"/usr/share/doc/redflag/operations/modules.md", "/usr/share/doc/redflag/operations/patching.md",
	"/usr/share/doc/redflag/reference/commands.md",
}

// built returns the package of a format for this machine, which make package and make release
// build. They empty dist/ first.
func built(t *testing.T, format string) string {
	t.Helper()
	tier.CI(t, "needs the packages that make package builds")
	arch := runtime.GOARCH
	if format == "rpm" {
		arch = cmp.Or(rpmArchitectures[arch], arch)
	}
	found, err := filepath.Glob(filepath.Join("..", "dist", "*"+arch+"."+format))
	require.NoError(t, err)
	if len(found) == 0 {
		tier.Missing(t, "there is no ."+format+" for this machine; run: make package")
	}
	path, err := filepath.Abs(found[0])
	require.NoError(t, err)
	return path
}

// onThisSystem runs a script as root of this very system, in a mount namespace
// of its own where every change goes to a directory that is thrown away. It prints
// the script's output, and what was left of its changes.
const onThisSystem = `
set -e
mkdir "$1/changes"
mount -t tmpfs none "$1/changes"
cd "$1/changes"
mkdir up work system
mount -t overlay none -o lowerdir=/,upperdir=up,workdir=work system
mount -t proc none system/proc
mount --rbind /dev system/dev
mount -t tmpfs none system/run
mount --bind "$2" system/mnt
chroot system sh -e -c "$3"
echo --- left
cd up
find . -mindepth 1 ! -type d | sort
`

// TestPackageInstallsAndLeaves installs the real package with the real dpkg,
// has systemd read its units with the binary in its place, upgrades and removes
// it: nothing is left but the state of the agent.
func TestPackageInstallsAndLeaves(t *testing.T) {
	deb := built(t, "deb")
	tier.Root(t)
	tier.Programs(t, "dpkg", "unshare", "systemd-analyze")
	script := `
rm -f /var/lib/man-db/auto-update
dpkg --path-include='*' --install /mnt/` + filepath.Base(deb) + ` >/dev/null
/usr/bin/redflag version
ls ` + strings.Join(brought, " ") + `
zgrep -q '^.SS redflag token create' /usr/share/man/man1/redflag.1.gz
bash -ec '. /usr/share/bash-completion/completions/redflag; complete -p redflag'
test "$(dpkg-query --show --showformat='${db:Status-Status}' redflag)" = installed
mkdir -p /etc/systemd/system/redflag-agent.service.d
for drop in none system; do
  test $drop = none || cp /usr/share/doc/redflag/redflag-agent-system.conf /etc/systemd/system/redflag-agent.service.d/
  output="$(systemd-analyze verify --man=no redflag-agent.service redflag-node.service 2>&1)"
  echo "$output" | grep redflag && exit 1
done
rm -r /etc/systemd/system/redflag-agent.service.d
echo units verified
mkdir -p /var/lib/redflag-agent
echo kept > /var/lib/redflag-agent/state
dpkg --install /mnt/` + filepath.Base(deb) + ` >/dev/null
dpkg --purge redflag >/dev/null
test ! -e /usr/bin/redflag
`
	output, err := exec.Command("unshare", "--mount", "--propagation", "private", "--pid", "--fork", "--mount-proc",
		"sh", "-c", onThisSystem, "sh", t.TempDir(), filepath.Dir(deb), script).CombinedOutput()
	require.NoError(t, err, string(output))
	report, left, _ := strings.Cut(string(output), "--- left\n")
	require.Contains(t, report, "units verified")
	require.Regexp(t, `(?m)^redflag \S+`, report, "the binary of the package runs")
	state := false
	for path := range strings.Lines(left) {
		path = strings.TrimSpace(path)
		switch {
		case path == "./var/lib/redflag-agent/state":
			state = true
		case strings.HasPrefix(path, "./var/lib/dpkg/"), strings.HasPrefix(path, "./var/log/"): // dpkg's own database
		case path == "./var/lib/man-db/auto-update": // the script removed this file, to avoid indexing all man pages
		default:
			t.Errorf("the package leaves %s behind", path)
		}
	}
	require.True(t, state, "the state directory stays: %s", left)
}

func TestPackageForRPMIsBuilt(t *testing.T) {
	rpm := built(t, "rpm")
	head := make([]byte, 4)
	f, err := os.Open(rpm)
	require.NoError(t, err)
	defer f.Close()
	_, err = f.Read(head)
	require.NoError(t, err)
	require.Equal(t, "\xED\xAB\xEE\xDB", string(head), "the magic of an RPM package")
	tier.Programs(t, "rpm")
	files, err := exec.Command("rpm", "--query", "--list", "--package", rpm).Output()
	require.NoError(t, err)
	for _, want := range brought {
		require.Contains(t, string(files), want)
	}
}

// TestImageFromScratch runs the binary where the Dockerfile puts it: in a root
// that holds nothing else.
func TestImageFromScratch(t *testing.T) {
	docker, err := os.ReadFile("Dockerfile")
	require.NoError(t, err)
	require.Contains(t, string(docker), "\nFROM scratch\nCOPY bin/redflag /redflag\n")
	require.Contains(t, string(docker), `ENTRYPOINT ["/redflag"]`)
	deb := built(t, "deb") // which holds what make build has made
	tier.Root(t)
	tier.Programs(t, "dpkg-deb", "chroot")
	root := t.TempDir()
	output, err := exec.Command("dpkg-deb", "--extract", deb, root).CombinedOutput()
	require.NoError(t, err, string(output))
	output, err = exec.Command("chroot", filepath.Join(root, "usr", "bin"), "/redflag", "version").CombinedOutput()
	require.NoError(t, err, string(output))
	require.True(t, bytes.HasPrefix(output, []byte("redflag ")), string(output))
}

// TestPackagesPassLint runs the linters of both distributions. Their exceptions are in
// lintian-overrides and rpmlint.toml, each with its reason.
func TestPackagesPassLint(t *testing.T) {
	for format, linter := range map[string][]string{
		"deb": {"lintian", "--fail-on", "error,warning"},
		"rpm": {"rpmlint", "--strict", "--config", "rpmlint.toml"},
	} {
		t.Run(format, func(t *testing.T) {
			tier.Programs(t, linter[0])
			cmd := exec.CommandContext(t.Context(), linter[0], append(linter[1:], built(t, format))...)
			cmd.Env = append(os.Environ(), "PATH="+relativeCpio(t)+":"+os.Getenv("PATH"))
			output, err := cmd.CombinedOutput()
			require.NoError(t, err, string(output))
		})
	}
}

// relativeCpio returns a directory with a cpio that never writes to absolute paths. nfpm
// stores such paths, and rpmlint unpacks packages with cpio: as root it would install the
// package into this system, and find nothing to check in its own directory.
func relativeCpio(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	tier.Programs(t, "cpio")
	cpio, err := exec.LookPath("cpio")
	require.NoError(t, err)
	script := "#!/bin/sh\nexec " + cpio + " --no-absolute-filenames \"$@\"\n"
	require.NoError(t, os.WriteFile(filepath.Join(dir, "cpio"), []byte(script), 0o755))
	return dir
}

// Without these programs, packages come whole instead of as deltas.
func TestPackagesRecommendCompressors(t *testing.T) {
	tier.Programs(t, "dpkg-deb", "rpm")
	for _, query := range [][]string{
		{"dpkg-deb", "--field", built(t, "deb"), "Recommends"}, {"rpm", "--query", "--recommends", "--package", built(t, "rpm")},
	} {
		out, err := exec.CommandContext(t.Context(), query[0], query[1:]...).Output()
		require.NoError(t, err)
		require.Regexp(t, `(?s)xz.*zstd`, string(out))
	}
}
