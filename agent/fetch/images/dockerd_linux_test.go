package images

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// dockerd stands in for the daemon, and keeps the number of its mirrors in a file. As with the real
// one, a reload changes them only if daemon.json has their key.
const dockerd = `
load() { ! grep -qs registry-mirrors etc/docker/daemon.json || grep -c http: etc/docker/daemon.json >mirrors; }
trap load HUP
load; mkdir run; echo $$ >run/docker.pid; echo
while kill -0 $PPID; do sleep 0.05; done`

func startDocker(t *testing.T, root string, flags ...string) {
	t.Helper()
	require.NoError(t, os.WriteFile(filepath.Join(root, "docker"), []byte("#!/bin/sh\ncat ${0%/*}/mirrors\n"), 0o700))
	t.Setenv("PATH", root+":"+os.Getenv("PATH"))
	// A shell cannot trap a signal that it has inherited as ignored, as it does under nohup.
	shell := []string{"--default-signal=HUP", "sh", "-c", dockerd, "dockerd"}
	cmd := exec.CommandContext(t.Context(), "env", append(shell, flags...)...)
	cmd.Dir = root
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	_, err = out.Read(make([]byte, 1))
	require.NoError(t, err)
}

func TestDisableReachesARunningDocker(t *testing.T) {
	root := t.TempDir()
	p, err := Enable(root, Docker, addr, []string{"quay.io"})
	apply(t, p, err)
	startDocker(t, root)
	p, err = Disable(root, Docker, addr)
	require.NoError(t, err)
	require.NoError(t, p.ApplyToDocker(t.Context(), root))
	mirrors, err := os.ReadFile(filepath.Join(root, "mirrors"))
	require.NoError(t, err)
	require.Equal(t, "0\n", string(mirrors))
	require.NoFileExists(t, filepath.Join(root, dockerFile))
	require.NoDirExists(t, filepath.Join(root, dockerCerts, "quay.io"))
}

func TestDisableSaysThatDockerHasNotAnswered(t *testing.T) {
	root := machine(t, map[string]string{dockerFile: `{"registry-mirrors": ["http://` + addr + `"]}`})
	startDocker(t, root)
	p, err := Disable(root, Docker, addr)
	require.NoError(t, err)
	over, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorContains(t, p.ApplyToDocker(over, root), "may still ask")
	config, err := os.ReadFile(filepath.Join(root, dockerFile))
	require.NoError(t, err)
	require.JSONEq(t, `{"registry-mirrors": []}`, string(config))
}

func TestInsecureRegistriesOfDockerGetNoMirror(t *testing.T) {
	root := machine(t, map[string]string{
		dockerFile:                               `{"insecure-registries": ["a.example:5000", "http://b.example", "10.1.0.0/16"]}`,
		"etc/docker/certs.d/10.1.9.9/hosts.toml": mark + hosts(addr, false), // of an earlier run
	})
	startDocker(t, root, "--insecure-registry", "10.2.0.1", "--insecure-registry=10.2.0.2")
	p, err := Enable(root, Docker, addr, []string{"a.example:5000", "b.example", "10.1.2.3:5000", "10.2.0.1", "10.2.0.2", "localhost:5000", "10.2.0.3"})
	apply(t, p, err)
	require.Len(t, p.Notes, 6)
	files, err := filepath.Glob(filepath.Join(root, dockerCerts, "*"))
	require.NoError(t, err)
	require.Equal(t, []string{filepath.Join(root, dockerCerts, "10.2.0.3")}, files)
}

func TestOnlyADockerThatKnowsReferrersGetsThem(t *testing.T) {
	for version, knows := range map[string]bool{"20.10.24+dfsg1": false, "29.0.4": false, "29.1.0": true, "30.0.0": true} {
		root := machine(t, map[string]string{"usr/bin/dockerd": "#!/bin/sh\necho Docker version " + version + ", build 1\n"})
		require.NoError(t, os.Chmod(filepath.Join(root, "usr/bin/dockerd"), 0o755))
		p, err := Enable(root, Docker, addr, []string{"ghcr.io"})
		apply(t, p, err)
		text, err := os.ReadFile(filepath.Join(root, dockerCerts, "ghcr.io", hostsFile))
		require.NoError(t, err)
		require.Equal(t, knows, strings.Contains(string(text), `"referrers"`), version)
	}
}
