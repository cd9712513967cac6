//go:build linux

package compose

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"redflag/agent/host/versions"
	"redflag/agent/install"
	"redflag/api"
	"redflag/internal/containers/compose/composetest"
	"redflag/internal/testing/testport"
	"redflag/internal/testing/tier"
)

// TestScripts installs Compose projects with the agent's installer on a real engine.
func TestScripts(t *testing.T) {
	e := composetest.Start(t, "")
	image := e.Image("tool")
	for name, test := range map[string]func(*machine){
		"the example keeps its data": exampleKeepsItsData, "a stack of an earlier version": stackOfAnEarlierVersion, "a stack of somebody else": stackOfSomebodyElse,
		"services come and go": servicesComeAndGo, "earlier bundles": earlierBundles, "a stopped stack in a subdirectory": stoppedStackInASubdirectory,
		"a rollback that does not help": rollbackThatDoesNotHelp, "files of the machine": filesOfTheMachine, "paths change their type": pathsChangeTheirType,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(&machine{T: t, Engine: e.For(t), dir: t.TempDir(), name: "shop", image: image, listen: testport.Addr(t)})
		})
	}
}

// machine has an agent's directory of its own, and shares the engine.
type machine struct {
	*testing.T
	*composetest.Engine
	dir   string
	name  string // of the artifact
	image string // by digest
	// listen is a free address for the example.
	listen string
	// oldAgent runs the scripts of earlier bundles as they are.
	oldAgent bool
	// last is the latest install.
	last *install.Job
}

// project writes a project of the publisher with one service.
func (m *machine) project(name, image, command string) string {
	m.Helper()
	return write(m.T, map[string]string{"compose.yaml": "name: " + name + `
services:
  db:
    image: ` + image + `
    pull_policy: never
    network_mode: none
    stop_signal: SIGKILL
    command: [` + command + `]
    volumes: ["./data:/data", "files:/files"]
volumes: {files: {}}
`})
}

// example copies the example of the manual, and changes a text in one of its files.
func (m *machine) example(file, old, replacement string) string {
	m.Helper()
	dir := m.TempDir()
	require.NoError(m, os.CopyFS(dir, os.DirFS("../../../examples/compose")))
	text, err := os.ReadFile(filepath.Join(dir, file))
	require.NoError(m, err)
	require.Contains(m, string(text), old)
	require.NoError(m, os.WriteFile(filepath.Join(dir, file), []byte(strings.ReplaceAll(string(text), old, replacement)), 0o644))
	require.NoError(m, os.WriteFile(filepath.Join(dir, ".env"), []byte("LISTEN="+m.listen+"\n"), 0o644))
	return dir
}

// install publishes a project as the artifact shop, and installs it.
func (m *machine) install(version, source string, params map[string]string) error {
	m.Helper()
	return m.apply(version, m.bundle(source), params)
}

func (m *machine) bundle(source string) string {
	m.Helper()
	dir := m.TempDir()
	require.NoError(m, Bundle(m.Context(), m.name, source, dir, func(context.Context, string) (string, error) { return m.image, nil }))
	return dir
}

// earlierBundle returns the bundle that earlier versions made of a project.
func (m *machine) earlierBundle(source string) string {
	m.Helper()
	require.NoError(m, os.CopyFS(source, os.DirFS("testdata/early")))
	return source
}

// interrupted returns a bundle whose last step does its work, runs a command, and is killed.
func (m *machine) interrupted(source, command string) string {
	m.Helper()
	dir := m.bundle(source)
	require.NoError(m, os.Rename(filepath.Join(dir, "commit"), filepath.Join(dir, "work")))
	require.NoError(m, os.WriteFile(filepath.Join(dir, "commit"), []byte("#!/bin/sh\n./work\n"+command+"\nkill -9 $$\n"), 0o755))
	return dir
}

// apply installs a bundle as an agent does.
func (m *machine) apply(version, dir string, params map[string]string) error {
	m.Helper()
	var payload bytes.Buffer
	w := tar.NewWriter(&payload)
	require.NoError(m, w.AddFS(os.DirFS(dir)))
	require.NoError(m, w.Close())
	sum := sha256.Sum256(payload.Bytes())
	with := map[string]string{"wait": "60"}
	maps.Copy(with, params)
	store, err := versions.Open(filepath.Join(m.dir, "artifacts"))
	require.NoError(m, err)
	e := &install.Engine{Store: store, Host: install.Host{
		RevertPause: 1, Labels: func() (map[string]string, error) { return map[string]string{"site": "berlin"}, nil },
	}}
	if !m.oldAgent {
		e.Host.Renew = Renew
	}
	old, err := store.Current(m.name)
	require.NoError(m, err)
	m.last = &install.Job{
		Progress: install.Progress{Old: old, New: versions.Record{
			Name: m.name, Version: version, FileName: "compose.tar", Length: int64(payload.Len()), SHA256: hex.EncodeToString(sum[:]), InfoHash: version,
			Install: &api.Install{Type: api.InstallExec, UnpackedSize: 1 << 20, UnpackedFiles: 100, Params: with},
		}},
		Fill: func(w io.Writer) error { _, err := w.Write(payload.Bytes()); return err },
		Save: func(*install.Progress) error { return nil }, Log: hclog.NewNullLogger(),
	}
	return e.Run(m.Context(), m.last)
}

func (m *machine) rolledBack(err error, why string) {
	m.Helper()
	var back *install.RolledBackError
	require.ErrorAs(m, err, &back)
	require.Contains(m, err.Error(), why)
}

// running lists the running containers of a project.
func (m *machine) running(project string) string {
	return strings.ReplaceAll(m.Podman("ps", "--format", "{{.Names}}", "--sort", "names", "--filter", "label=com.docker.compose.project="+project), "\n", " ")
}

// exampleKeepsItsData takes the example of the manual through an install, an update, a failed update, a
// repair, a removal and another install.
func exampleKeepsItsData(m *machine) {
	orders := func(more string) string {
		method := http.MethodGet
		if more != "" {
			method = http.MethodPost
		}
		req, err := http.NewRequestWithContext(m.Context(), method, "http://"+m.listen+"/cgi-bin/order", strings.NewReader(more))
		require.NoError(m, err)
		resp, err := http.DefaultClient.Do(req)
		require.NoError(m, err)
		defer resp.Body.Close()
		b, err := io.ReadAll(resp.Body)
		require.NoError(m, err)
		return string(b)
	}
	first := m.example(".env", "8080", "8080")
	require.NoError(m, m.install("1", first, nil))
	require.Equal(m, "site berlin\norders of the shop\n2 x tea\n", orders("2 x tea"))

	const data = "orders of the shop\n2 x tea\n"
	second := m.example("compose.override.yaml", "site:-none}", "site}-two")
	require.NoError(m, m.install("2", second, nil))
	require.Equal(m, "site berlin-two\n"+data, orders(""))
	m.rolledBack(m.install("3", m.example("migrate.sh", "set -e", "echo no such column; exit 3"), nil), "no such column")
	require.Equal(m, "site berlin-two\n"+data, orders(""))

	m.Podman("rm", "--force", "--time", "0", "shop-orders-1")
	require.NoError(m, m.install("2", second, nil))
	require.Equal(m, "site berlin-two\n"+data, orders(""))
	require.NoError(m, m.install("1", first, nil))
	require.Equal(m, "site berlin\n"+data, orders(""))

	require.NoError(m, m.install("4", first, map[string]string{"remove": "yes"}))
	require.Empty(m, m.Podman("ps", "--all", "--quiet", "--filter", "label=com.docker.compose.project=shop"))
	require.NoError(m, m.install("5", first, nil))
	require.Equal(m, "site berlin\n"+data, orders(""), "files stay when a stack is removed")
}

// stackOfAnEarlierVersion updates a stack that the scripts of an earlier version have installed.
func stackOfAnEarlierVersion(m *machine) {
	m.name, m.oldAgent = "early", true
	dir := m.earlierBundle(m.project("webshop", m.image, "sleep, '1000000'"))
	require.NoError(m, m.apply("1", dir, nil))
	m.Podman("exec", "early-db-1", "sh", "-c", "echo orders > /data/orders; echo paid > /files/invoices")
	same := func() {
		m.Helper()
		require.Equal(m, []string{"early-db-1", "orders\npaid"}, []string{m.running("early"), m.Podman("exec", "early-db-1", "cat", "/data/orders", "/files/invoices")})
	}
	same()
	m.rolledBack(m.apply("2", m.interrupted(m.project("webshop", "tool:1", "sleep, '3000000'"), ""), nil), "killed")
	same()
	next := m.project("webshop", "tool:1", "sleep, '2000000'")
	require.NoError(m, m.install("3", next, nil))
	same()
	require.NoError(m, m.apply("1", dir, nil), "a rollback to the version with the earlier scripts")
	same()
	require.NoError(m, m.install("4", next, nil))
	same()
}

// earlierBundles rolls back to a bundle whose own scripts would delete the data of any other version.
func earlierBundles(m *machine) {
	m.name, m.oldAgent = "twice", true
	second := m.earlierBundle(m.project("ignored", m.image, "sleep, '2000000'"))
	require.NoError(m, os.CopyFS(second, os.DirFS(write(m.T, map[string]string{"data/format": "16\n"}))))
	require.NoError(m, m.apply("2", second, nil))
	m.Podman("exec", "twice-db-1", "sh", "-c", "echo orders > /data/orders")
	m.oldAgent = false
	require.NoError(m, m.apply("1", m.earlierBundle(m.project("ignored", m.image, "sleep, '1000000'")), nil))
	require.Equal(m, "16\norders\nsleep\x001000000\x00", m.Podman("exec", "twice-db-1", "cat", "/data/format", "/data/orders", "/proc/1/cmdline"))
}

// byHand runs docker compose in a directory.
func (m *machine) byHand(dir string, args ...string) {
	m.Helper()
	cmd := exec.CommandContext(m.Context(), "docker", append([]string{"compose"}, args...)...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	require.NoError(m, err, string(out))
}

// stoppedStackInASubdirectory takes over a project on the second try.
func stoppedStackInASubdirectory(m *machine) {
	m.name = "stopped"
	project := func(command string) string {
		dir := write(m.T, map[string]string{".env": "COMPOSE_FILE=deploy/compose.yaml\n"})
		require.NoError(m, os.CopyFS(filepath.Join(dir, "deploy"), os.DirFS(m.project("stopped", m.image, command))))
		return dir
	}
	theirs, takeover := project("sleep, '1000000'"), map[string]string{"takeover": "yes"}
	m.byHand(theirs, "up", "--detach")
	m.Podman("exec", "stopped-db-1", "sh", "-c", "echo orders > /data/orders")
	m.byHand(theirs, "stop")
	m.rolledBack(m.install("1", project("'false'"), takeover), "exited with code 1")
	require.Empty(m, m.running("stopped"))
	require.NoError(m, m.install("2", project("sleep, '2000000'"), takeover))
	require.Equal(m, "orders", m.Podman("exec", "stopped-db-1", "cat", "/data/orders"))
}

// rollbackThatDoesNotHelp leaves data with which the previous version cannot start.
func rollbackThatDoesNotHelp(m *machine) {
	m.name = "schema"
	require.NoError(m, m.install("1", m.project("schema", "tool:1", "sh, -c, 'test ! -e /data/new && sleep 1000000'"), nil))
	err := m.install("2", m.project("schema", "tool:1", "sh, -c, 'touch /data/new; exit 3'"), nil)
	require.ErrorContains(m, err, "could not be restored")
	require.ErrorContains(m, err, "service db: exited with code 1")
}

// filesOnly are the parameters of an install that starts no container.
var filesOnly = map[string]string{"remove": "yes"}

// mounting writes a project with files, and a service that has volumes.
func (m *machine) mounting(volumes string, files map[string]string) string {
	files["compose.yaml"] = "services: {db: {image: 'tool:1', network_mode: none, volumes: [" + volumes + "]}}"
	return write(m.T, files)
}

func (m *machine) state(path string) string {
	return filepath.Join(m.dir, "artifacts", m.name, versions.DirState, path)
}

func (m *machine) has(files map[string]string) {
	m.Helper()
	for path, want := range files {
		got, err := os.ReadFile(m.state(path))
		assert.NoError(m, err)
		assert.Equal(m, want, string(got), path)
	}
}

// filesOfTheMachine publishes files at paths that already hold content which only the machine has.
func filesOfTheMachine(m *machine) {
	m.name = "files"
	require.NoError(m, m.install("1", m.mounting("./data:/data", map[string]string{"data/db": "seed"}), filesOnly))
	owner := cmp.Or(os.Getuid(), 999)
	require.NoError(m, os.Chown(m.state(".project/data/db"), owner, -1))
	second := m.mounting("./data:/data", map[string]string{"data/db": "another seed"})
	m.rolledBack(m.apply("2", m.interrupted(second, `printf sold >"$REDFLAG_STATE_DIR/.project/data/db"`), filesOnly), "killed")
	m.has(map[string]string{".project/data/db": "seed", ".redflag/replaced/after-2/data/db": "sold"})
	var written syscall.Stat_t
	assert.NoError(m, syscall.Stat(m.state(".redflag/replaced/after-2/data/db"), &written))
	assert.EqualValues(m, owner, written.Uid, "the service can write to the new seed")

	require.NoError(m, os.WriteFile(m.state(".project/data/db"), []byte("orders"), 0o600))
	require.NoError(m, os.WriteFile(m.state(".project/.env"), []byte("KEY=1"), 0o600))
	require.NoError(m, m.install("3", m.mounting("", map[string]string{"data/db": "seed", ".env": "TAG=3"}), filesOnly))
	m.has(map[string]string{".project/data/db": "orders", ".project/.env": "TAG=3", ".redflag/replaced/before-3/.env": "KEY=1"})
}

// pathsChangeTheirType turns a file and a link into directories, and a directory into a file.
func pathsChangeTheirType(m *machine) {
	m.name = "types"
	first := m.mounting("", map[string]string{"a": "1", "b/c/d": "1", "real/x": "1"})
	require.NoError(m, os.Symlink("real", filepath.Join(first, "link")))
	second := m.mounting("", map[string]string{"a/x": "2", "b": "2", "real/x": "1", "link/x": "2"})
	require.NoError(m, m.install("1", first, filesOnly))
	m.rolledBack(m.apply("2", m.interrupted(second, ""), filesOnly), "killed")
	m.has(map[string]string{".project/a": "1", ".project/b/c/d": "1", ".project/link/x": "1"})
	require.NoError(m, m.install("2", second, filesOnly))
	m.has(map[string]string{".project/a/x": "2", ".project/b": "2", ".project/link/x": "2", ".project/real/x": "1"})
}

// stackOfSomebodyElse installs a project whose name is taken on the machine.
func stackOfSomebodyElse(m *machine) {
	m.Image("hand")
	theirs := m.project("theirs", "localhost/hand:latest", "sleep, '1000000'")
	m.byHand(theirs, "up", "--detach")
	m.Podman("exec", "theirs-db-1", "sh", "-c", "echo orders > /data/orders")
	before := m.Podman("inspect", "--format", "{{.Id}}", "theirs-db-1")
	bad, good := m.project("theirs", "tool:1", "sh, -c, 'exit 3'"), m.project("theirs", "tool:1", "sleep, '1000000'")
	m.rolledBack(m.install("1", good, nil), "takeover=yes")
	require.Equal(m, before, m.Podman("inspect", "--format", "{{.Id}}", "theirs-db-1"), "nothing was touched")

	takeover := map[string]string{"takeover": "yes"}
	m.rolledBack(m.install("2", bad, takeover), "service db: exited with code 3")
	require.Equal(m, "handorders", m.Podman("exec", "theirs-db-1", "cat", "/name", "/data/orders"))
	require.NoError(m, m.install("3", good, takeover))
	require.Equal(m, "toolorders", m.Podman("exec", "theirs-db-1", "cat", "/name", "/data/orders"))
}

// services writes a project whose services may merge *tool.
func (m *machine) services(text string) string {
	return write(m.T, map[string]string{"compose.yaml": "x-tool: &tool {image: 'tool:1', network_mode: none, stop_signal: SIGKILL, command: [sleep, '1000000']}\n" + text})
}

// servicesComeAndGo replaces a service with an anonymous volume by a migration that fails late, and
// adds a volume that somebody else has created.
func servicesComeAndGo(m *machine) {
	m.name = "till"
	require.NoError(m, m.install("1", m.services("services: {db: {<<: *tool, container_name: till, volumes: [/data]}}"), nil))
	m.Podman("exec", "till", "sh", "-c", "echo orders > /data/orders")
	slow := m.services("services: {migrate: {<<: *tool, container_name: till, restart: 'no', command: [sh, -c, 'sleep 4; exit 3']}}")
	m.rolledBack(m.install("2", slow, nil), "service migrate: exited with code 3")
	require.Equal(m, "orders", m.Podman("exec", "till", "cat", "/data/orders"))

	m.Podman("volume", "create", "wages")
	m.rolledBack(m.install("3", m.services("services: {db: {<<: *tool, volumes: ['v:/v']}}\nvolumes: {v: {name: wages}}"), nil), "volume wages exists")
	require.NoError(m, m.install("4", m.services("services: {web: {<<: *tool}}"), nil))
	require.Equal(m, "till-web-1", m.Podman("ps", "--all", "--format", "{{.Names}}", "--filter", "label=redflag.artifact=till"))
}

// TestDockerAsASnapIsRefused lays out the links of snapd, which starts each program of a snap.
func TestDockerAsASnapIsRefused(t *testing.T) {
	root := write(t, map[string]string{"usr/bin/snap": "#!/bin/sh\n", "snap/README": ""})
	require.NoError(t, os.Chmod(root+"/usr/bin/snap", 0o700))
	require.NoError(t, os.Symlink(root+"/usr/bin/snap", root+"/snap/docker"))
	t.Setenv("PATH", root+"/snap:"+os.Getenv("PATH"))
	m := &machine{T: t, dir: t.TempDir(), name: "shop", image: "example.org/tool@sha256:" + strings.Repeat("a", 64)}
	m.rolledBack(m.install("1", m.services("services: {db: {<<: *tool}}"), nil), "Docker is installed as a snap")
}

// TestPodmanCompose installs with podman-compose, which neither replaces containers nor reports
// failures.
func TestPodmanCompose(t *testing.T) {
	tier.Release(t, "repeats others with podman-compose")
	tier.Programs(t, "podman-compose", "systemctl")
	e := composetest.Start(t, "")
	e.WithoutDocker()
	m := &machine{T: t, Engine: e, dir: t.TempDir(), name: "shop", image: e.Image("tool")}
	version := func(restart, command string) string {
		return m.services("services: {db: {<<: *tool, restart: '" + restart + "', network_mode: host, volumes: ['./data:/data'], command: [sh, -c, '" + command + "']}, debug: {<<: *tool, network_mode: host, profiles: [debug]}}")
	}
	units := podmanUnits(t)
	require.NoError(t, m.install("1", version("unless-stopped", "trap exit TERM; echo start >>/data/log; sleep 1000000 & wait"), nil))
	require.FileExists(t, filepath.Join(units, "default.target.wants/podman-restart.service"))
	require.Contains(t, m.last.Output(), "service db stays down after a power cut")
	later := t.TempDir() // somebody installs Docker, which has neither the containers nor their volumes
	require.NoError(t, os.WriteFile(filepath.Join(later, "docker"), []byte("#!/bin/sh\n"), 0o700))
	t.Setenv("PATH", later+":"+os.Getenv("PATH"))
	err := m.install("2", version("no", "PASSWORD=secret; exit 3"), nil)
	m.rolledBack(err, "service db: exited with code 3")
	require.NotContains(t, err.Error(), "secret")
	require.Equal(t, "shop_db_1", m.running("shop"))
	require.Equal(t, "start\nstart", m.Podman("exec", "shop_db_1", "cat", "/data/log")) //nolint:dupword // a line for each start

	m.Podman("rm", "--force", "--time", "0", "shop_db_1") // as if the image had a VOLUME
	m.Podman("run", "--detach", "--name", "shop_db_1", "--network", "host", "--volume", "/orders", "--label", "com.docker.compose.project=shop",
		"--label", "com.docker.compose.service=db", "--label", "redflag.artifact=shop", m.image, "sh", "-c", "trap exit TERM; sleep 1000000 & wait")
	m.Podman("exec", "shop_db_1", "touch", "/orders/1")
	next := version("always", "trap exit TERM; sleep 1000000 & wait")
	m.rolledBack(m.install("3", next, nil), "would detach the anonymous volume")
	m.Podman("exec", "shop_db_1", "cat", "/orders/1")
	require.NoError(t, m.install("4", next, map[string]string{"detach": "yes"}))
}

// podmanUnits makes systemctl work on a root directory with Podman's unit, and returns the directory of units.
func podmanUnits(t *testing.T) string {
	t.Helper()
	systemctl, err := exec.LookPath("systemctl")
	require.NoError(t, err)
	root := write(t, map[string]string{
		"etc/systemd/system/podman-restart.service": "[Service]\nExecStart=podman start --all --filter restart-policy=always\n[Install]\nWantedBy=default.target\n",
	})
	const cat = "test $1 != cat || exec cat ${0%/*}/etc/systemd/system/$2\n" // systemctl refuses cat with --root
	require.NoError(t, os.WriteFile(filepath.Join(root, "systemctl"), []byte("#!/bin/sh\n"+cat+"exec "+systemctl+" --root "+root+` "$@"`), 0o700))
	t.Setenv("PATH", root+":"+os.Getenv("PATH"))
	return filepath.Join(root, "etc/systemd/system")
}
