// Package apttest makes machines and package sources on which the real apt scans and plans. Their
// packages are descriptions without files, so a machine takes milliseconds and installs nothing.
//
// It must never be imported outside of tests.
package apttest

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/agent/packages/apt"
	"redflag/agent/packages/patchset"
	"redflag/api"
	"redflag/internal/testing/tier"
)

// Parse reads a package of the form "NAME[:ARCH] VERSION[; FIELD: VALUE]...".
func Parse(spec string) api.PatchPackage {
	first, _, _ := strings.Cut(spec, ";")
	name, version, _ := strings.Cut(first, " ")
	name, arch, _ := strings.Cut(name, ":")
	return api.PatchPackage{Name: name, Arch: cmp.Or(arch, runtime.GOARCH), Version: version}
}

func stanza(spec string) string {
	p := Parse(spec)
	lines := []string{"Package: " + p.Name, "Architecture: " + p.Arch, "Version: " + p.Version, "Maintainer: nobody <nobody@example.invalid>", "Description: a test"}
	return strings.Join(append(lines, strings.Split(spec, "; ")[1:]...), "\n") + "\n"
}

// Source serves an unsigned package source, and returns its URL. release is the first
// lines of its index, which is sent without a Content-Length.
func Source(tb testing.TB, release string, packages ...string) string {
	tb.Helper()
	var list []byte
	for i, spec := range packages {
		list = fmt.Appendf(list, "%sFilename: pool/%d.deb\nSize: 100\nSHA256: %x\n\n", stanza(spec), i, sha256.Sum256([]byte(release+spec)))
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch path.Clean(r.URL.Path) {
		case "/Release":
			_ = http.NewResponseController(w).Flush()
			fmt.Fprintf(w, "%s\nDate: Wed, 01 Jan 2025 00:00:00 UTC\nSHA256:\n %x %d Packages\n", release, sha256.Sum256(list), len(list))
		case "/Packages":
			_, _ = w.Write(list)
		default:
			http.NotFound(w, r)
		}
	}))
	tb.Cleanup(server.Close)
	return server.URL
}

// Machine is a directory that apt treats as a machine.
type Machine struct {
	*system.System

	tb testing.TB
}

// Config is the file with a machine's apt configuration.
const Config = "apt.conf"

const config = `Dir "%[1]s";
Dir::State::status "%[1]s/var/lib/dpkg/status";
APT::Sandbox::User "root";
APT::Architectures { "i386"; };
Acquire::Languages "none";
#clear Acquire::http;
#clear APT::NeverAutoRemove;
#clear APT::Update;
`

// NewMachine returns a machine with package sources and installed packages. The packages may have the
// fields "Auto: yes" and "Hold: yes".
func NewMachine(tb testing.TB, sources []string, installed ...string) *Machine {
	tb.Helper()
	tier.Programs(tb, "apt-get")
	dir := tb.TempDir()
	m := &Machine{tb: tb, System: &system.System{Root: dir, Apt: []string{"-c", filepath.Join(dir, Config)}}}
	m.Append(Config, fmt.Sprintf(config, dir))
	m.Append("redflag", "#!/bin/sh\nexec /usr/lib/apt/methods/http\n")
	for _, folder := range []string{"var/lib/apt/lists/partial", "var/cache/apt/archives/partial", "etc/apt/preferences.d", "var/log/apt", "usr/bin"} {
		require.NoError(tb, os.MkdirAll(filepath.Join(dir, folder), 0o755))
	}
	for _, program := range []string{"/usr/bin/apt-get", "/usr/bin/apt-cache"} {
		require.NoError(tb, os.Symlink(program, filepath.Join(dir, program)))
	}
	for _, url := range sources {
		m.Append("etc/apt/sources.list", "deb [trusted=yes] "+url+" ./\n")
	}
	for _, spec := range installed {
		want := "install"
		if strings.Contains(spec, "Hold: yes") {
			want = "hold"
		}
		m.Append("var/lib/dpkg/status", stanza(spec)+"Status: "+want+" ok installed\n\n")
		if strings.Contains(spec, "Auto: yes") {
			m.Append("var/lib/apt/extended_states", stanza(spec)+"Auto-Installed: 1\n\n")
		}
	}
	return m
}

// Append adds text to a file of the machine.
func (m *Machine) Append(name, text string) {
	m.tb.Helper()
	file := m.Path(name)
	require.NoError(m.tb, os.MkdirAll(filepath.Dir(file), 0o755))
	before, _ := os.ReadFile(file) // the file may not exist yet
	require.NoError(m.tb, os.WriteFile(file, append(before, text...), 0o755))
}

// Update fetches the lists of the machine's sources.
func (m *Machine) Update() {
	m.tb.Helper()
	out, err := exec.CommandContext(m.tb.Context(), "apt-get", append([]string{"update"}, m.Apt...)...).CombinedOutput()
	require.NoError(m.tb, err, "%s", out)
}

// DryRun returns what the machine would do with a set. apt reads the sources directly.
func (m *Machine) DryRun(ctx context.Context, set *api.PatchSet, excluded ...string) (*patchset.Plan, error) {
	job := &patchset.Job{Set: set, Excluded: excluded, Binary: m.Path("redflag"), DryRun: true, File: m.Path("set"), Dir: m.Path("job"), Saved: m.Path("saved")}
	return apt.New(m.System).Prepare(ctx, job, io.Discard)
}
