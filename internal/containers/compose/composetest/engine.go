// Package composetest is a container engine for tests: podman stands in for the Docker daemon, with
// its own storage.
//
// It must never touch the containers and images of the machine.
package composetest

import (
	"archive/tar"
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/tier"
)

// Engine is a running engine.
type Engine struct {
	tb      testing.TB
	dir     string
	podman  string
	busybox string
	conf    string // registries.conf; empty to use the machine's own
}

// Start starts an engine, and puts a docker command that uses it, with the compose plugin, first in
// PATH. registriesConf may be empty. Start skips the test if a program is missing, or podman
// cannot run containers here.
func Start(t *testing.T, registriesConf string) *Engine {
	t.Helper()
	tier.Programs(t, "podman", "docker", "busybox")
	var tools []string
	for _, tool := range []string{"podman", "docker", "busybox"} {
		path, err := exec.LookPath(tool)
		require.NoError(t, err)
		tools = append(tools, path)
	}
	version, err := exec.CommandContext(t.Context(), "docker", "compose", "version").CombinedOutput()
	if err != nil {
		tier.Missing(t, "docker compose is not installed: "+string(version))
	}
	dir, err := os.MkdirTemp("", "rf-") //nolint:usetesting // podman wants a path of 50 characters at most
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	e := &Engine{tb: t, dir: dir, podman: tools[0], busybox: tools[2], conf: registriesConf}
	// As root podman raises the limits of a container above its own, which a machine may forbid,
	// and crun refuses machines with both versions of control groups.
	conf := "[containers]\ndefault_ulimits = [\"nofile=1024:1024\", \"nproc=1024:1024\"]\n"
	conf += fmt.Sprintf("[network]\nnetwork_config_dir = %q\n", e.path("networks"))
	if _, err := exec.LookPath("runc"); err == nil {
		conf += "[engine]\nruntime = \"runc\"\n"
	}
	require.NoError(t, os.WriteFile(e.path("containers.conf"), []byte(conf), 0o600))
	if out, err := e.command("run", "--rm", "--network", "none", e.Image("probe"), "true").CombinedOutput(); err != nil {
		tier.Missing(t, "podman runs no containers here: "+string(out))
	}
	service := e.command("system", "service", "--time", "0", "unix://"+e.path("socket"))
	require.NoError(t, service.Start())
	t.Cleanup(func() {
		_ = e.command("rm", "--all", "--force", "--time", "0").Run()
		_ = service.Process.Kill()
		_ = service.Wait()
	})
	require.NoError(t, os.Mkdir(e.path("bin"), 0o700))
	docker := fmt.Sprintf(dockerScript, e.path("version"), e.path("socket"), tools[1])
	require.NoError(t, os.WriteFile(e.path("version"), version, 0o600))
	// No test cuts the power, and a real sync would wait for the writes of all other tests.
	require.NoError(t, os.WriteFile(e.path("bin", "sync"), []byte("#!/bin/sh\n"), 0o700))
	require.NoError(t, os.WriteFile(e.path("bin", "docker"), []byte(docker), 0o700))
	t.Setenv("PATH", e.path("bin")+":"+os.Getenv("PATH"))
	return e
}

// dockerScript runs docker against the engine. Every script of a bundle asks for the version of the
// plugin, and finding that out normally starts two large programs.
const dockerScript = `#!/bin/sh
test "$*" != "compose version" || exec cat %s
export DOCKER_HOST=unix://%s
exec %s "$@"
`

// For returns the same engine bound to a subtest, so that the engine's failures end the subtest.
func (e *Engine) For(t *testing.T) *Engine {
	t.Helper()
	same := *e
	same.tb = t
	return &same
}

// podmanScript runs podman without the project's network: podman-compose 1.0.3 adds the network regardless of
// network_mode, and a test must not create a bridge on the machine.
const podmanScript = `#!/bin/sh
case $1 in compose) exit 1 ;; network) exit 0 ;; esac
for arg; do
  shift
  case "$last $arg " in *"--net "* | *"--network-alias "*) ;; *) set -- "$@" "$arg" ;; esac
  last=$arg
done
CONTAINERS_CONF=%s exec %s "$@"
`

// WithoutDocker makes the engine behave like a machine that has only podman.
func (e *Engine) WithoutDocker() {
	e.tb.Helper()
	podman := fmt.Sprintf(podmanScript, e.path("containers.conf"), strings.Join(e.command().Args, " "))
	require.NoError(e.tb, os.WriteFile(e.path("bin", "podman"), []byte(podman), 0o700))
	require.NoError(e.tb, os.WriteFile(e.path("bin", "docker"), []byte("#!/bin/sh\nexit 1\n"), 0o700))
}

func (e *Engine) path(elem ...string) string {
	return filepath.Join(append([]string{e.dir}, elem...)...)
}

func (e *Engine) command(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(context.WithoutCancel(e.tb.Context()), e.podman, append([]string{"--root", e.path("root"), "--runroot", e.path("run"), "--storage-driver", "vfs"}, args...)...)
	cmd.Env = append(os.Environ(), "CONTAINERS_CONF="+e.path("containers.conf"))
	if e.conf != "" {
		cmd.Env = append(cmd.Env, "CONTAINERS_REGISTRIES_CONF="+e.conf)
	}
	return cmd
}

// Podman runs a podman command and returns its output.
func (e *Engine) Podman(args ...string) string {
	e.tb.Helper()
	out, err := e.command(args...).CombinedOutput()
	require.NoError(e.tb, err, "podman %s: %s", strings.Join(args, " "), out)
	return strings.TrimSpace(string(out))
}

// Image builds an image with the busybox programs, laid out as in the official image, and returns its
// reference by digest. The file /name in the image contains name.
func (e *Engine) Image(name string) string {
	e.tb.Helper()
	program, err := os.ReadFile(e.busybox)
	require.NoError(e.tb, err)
	applets, err := exec.CommandContext(e.tb.Context(), e.busybox, "--list").Output()
	require.NoError(e.tb, err)
	var files bytes.Buffer
	w := tar.NewWriter(&files)
	add := func(h tar.Header, content []byte) {
		h.Mode, h.Size = 0o755, int64(len(content))
		require.NoError(e.tb, w.WriteHeader(&h))
		_, err := w.Write(content)
		require.NoError(e.tb, err)
	}
	add(tar.Header{Name: "name"}, []byte(name))
	add(tar.Header{Name: "bin/busybox"}, program)
	for applet := range strings.FieldsSeq(string(applets)) {
		if applet != "busybox" {
			add(tar.Header{Name: "bin/" + applet, Typeflag: tar.TypeSymlink, Linkname: "busybox"}, nil)
		}
	}
	require.NoError(e.tb, w.Close())
	path := e.path(name + ".tar")
	require.NoError(e.tb, os.WriteFile(path, files.Bytes(), 0o600))
	e.Podman("import", "--quiet", path, "localhost/"+name+":latest")
	return "localhost/" + name + "@" + e.Podman("image", "inspect", "--format", "{{.Digest}}", "localhost/"+name)
}
