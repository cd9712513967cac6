//go:build linux

package harness

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/systemdtest"
	"redflag/internal/testing/tier"
	"redflag/packaging"
)

// AgentPackage builds the package of the agent, with the units and scripts that the real
// one has.
func AgentPackage(t *testing.T, bin, version string) string {
	t.Helper()
	tier.Programs(t, "dpkg-deb")
	dir := filepath.Join(t.TempDir(), "pkg")
	write := func(name string, content []byte, mode os.FileMode) {
		path := filepath.Join(dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		require.NoError(t, os.WriteFile(path, content, mode))
	}
	control := "Package: redflag\nVersion: " + version + "\nArchitecture: all\nMaintainer: nobody <nobody@example.invalid>\nDescription: a test\n"
	write("DEBIAN/control", []byte(control), 0o644)
	for script, source := range map[string]string{"postinst": "postinstall.sh", "prerm": "preremove.sh"} {
		content, err := os.ReadFile(filepath.Join(Repository, "packaging", source))
		require.NoError(t, err)
		write("DEBIAN/"+script, content, 0o755)
	}
	unit, err := packaging.Unit(packaging.AgentUnit, "/usr/bin/redflag")
	require.NoError(t, err)
	write("usr/lib/systemd/system/"+packaging.AgentUnit, []byte(unit), 0o644)
	drop, err := packaging.Unit(packaging.AgentSystem, "/usr/bin/redflag")
	require.NoError(t, err)
	write("usr/share/doc/redflag/"+packaging.AgentSystem, []byte(drop), 0o644)
	binary, err := os.ReadFile(bin)
	require.NoError(t, err)
	write("usr/bin/redflag", binary, 0o755)
	path := filepath.Join(t.TempDir(), "redflag_"+version+".deb")
	output, err := exec.Command("dpkg-deb", "-Znone", "--root-owner-group", "--build", dir, path).CombinedOutput()
	require.NoError(t, err, string(output))
	return path
}

// BootPrivateRoot starts a private root whose first process is the real systemd, which runs the
// agent from a package. settings are further lines of agent.yaml. It skips the test on a machine that does not support this.
func BootPrivateRoot(t *testing.T, debPath string, settings ...string) *PrivateRoot {
	t.Helper()
	return BootPrivateSystem(t, "", debPath, settings...)
}

// NewerSystem is System, but leaves a test with Debian testing to a release, because testing changes daily.
func NewerSystem(t *testing.T, name string) string {
	t.Helper()
	if name == "testing" {
		tier.Release(t, "needs Debian testing")
	}
	return System(t, name)
}

// System returns the directory with a root of .ci/root.
func System(t *testing.T, name string) string {
	t.Helper()
	tier.Root(t)
	dir := "/var/cache/redflag-tests/" + name
	if _, err := os.Stat(filepath.Join(dir, ".packages")); err != nil {
		tier.Missing(t, "there is no root of Debian "+name+": run .ci/root "+name)
	}
	return dir
}

// BootPrivateSystem is BootPrivateRoot for a copy of the system in a directory, without its installed packages.
func BootPrivateSystem(t *testing.T, system, debPath string, settings ...string) *PrivateRoot {
	t.Helper()
	NeedPrivateRoots(t)
	return BootPrivateRootOf(SharedNode(t), systemdtest.Config{Name: "booted" + strconv.Itoa(int(rootsMade.Add(1))), System: system}, debPath, settings...)
}

// BootPrivateRootOf is BootPrivateRoot with the caller's node and machine, whose name is the agent's ID.
func BootPrivateRootOf(m *Mesh, c systemdtest.Config, debPath string, settings ...string) *PrivateRoot {
	m.T.Helper()
	machine := systemdtest.Boot(m.T, c)
	r := &PrivateRoot{Mesh: m, Agent: c.Name, holder: machine.Holder, root: machine.Root}
	r.InstallByHand(debPath)
	config := fmt.Sprintf("id: %s\nregion: eu\nnode: [%s]\ntoken: %s\nswarm-listen: 127.0.0.1:0\n", r.Agent, r.First.Runtime.Mesh, r.Run("token", "create"))
	r.Write("/etc/redflag/agent.yaml", config+strings.Join(settings, "\n"), 0o600)
	r.Must(`install -D -m 644 /usr/share/doc/redflag/redflag-agent-system.conf /etc/systemd/system/redflag-agent.service.d/system.conf &&
systemctl daemon-reload && systemctl start redflag-agent`)
	r.Retry(r.Agent+" is enrolled", "agents", "show", r.Agent)
	return r
}
