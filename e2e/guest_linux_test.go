package e2e

import (
	"bufio"
	"cmp"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// platformTest skips a test outside of make test-platforms or without its programs, and returns the
// folder with the binaries of other platforms.
func platformTest(t *testing.T, programs ...string) string {
	t.Helper()
	dir := os.Getenv("REDFLAG_PLATFORMS")
	if dir == "" {
		t.Skip("make test-platforms runs this test")
	}
	for _, name := range programs {
		if _, err := exec.LookPath(name); err != nil {
			t.Skip(name + " is not on this machine")
		}
	}
	t.Parallel()
	return dir
}

// guest is a machine with Debian 13: a copy-on-write view of the root that .ci/debian13 has made,
// with mounts and processes of its own. It has the folder of its mesh, and no disks.
type guest struct {
	*mesh
	root string
	init *exec.Cmd
}

func newGuest(t *testing.T) *guest {
	t.Helper()
	root := cmp.Or(os.Getenv("REDFLAG_DEBIAN13"), "/var/cache/redflag-tests/debian13")
	if _, err := os.Stat(filepath.Join(root, ".packages")); err != nil || os.Getuid() != 0 {
		t.Skip("this test needs root, and the root file system that .ci/debian13 makes")
	}
	g := &guest{mesh: newMesh(t), root: root}
	g.powerOn()
	t.Cleanup(g.powerOff)
	g.found()
	return g
}

// guestInit is the first process of a guest. It ends with its standard input, and so with the test.
const guestInit = `
mount --make-rprivate /
mkdir -p guest/upper guest/work guest/root
mount -t overlay none -o "lowerdir=$1,upperdir=guest/upper,workdir=guest/work" guest/root
mount -t proc -o ro proc guest/root/proc
mount -t tmpfs none guest/root/run
mount --bind --mkdir . "guest/root$PWD"
touch guest/root/usr/bin/redflag
mount --bind -o ro "$2" guest/root/usr/bin/redflag
exec chroot guest/root sh -c 'echo up; cat; exit'`

func (g *guest) powerOn() {
	g.t.Helper()
	g.init = exec.Command("sh", "-ec", guestInit, "init", g.root, g.bin)
	g.init.Dir, g.init.Stderr = g.dir, os.Stderr
	g.init.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWPID}
	_, err := g.init.StdinPipe()
	require.NoError(g.t, err)
	out, err := g.init.StdoutPipe()
	require.NoError(g.t, err)
	require.NoError(g.t, g.init.Start())
	_, err = bufio.NewReader(out).ReadString('\n')
	require.NoError(g.t, err, "the guest starts")
}

// powerOff kills all processes of the guest.
func (g *guest) powerOff() {
	_ = g.init.Process.Kill()
	_ = g.init.Wait()
}

// Command implements runner.
func (g *guest) Command(ctx context.Context, name string, args ...string) *exec.Cmd {
	if name == g.bin {
		name = "redflag"
	}
	enter := []string{"--target", strconv.Itoa(g.init.Process.Pid), "--mount", "--pid", "--root", "--wd", name}
	cmd := exec.CommandContext(ctx, "nsenter", slices.Concat(enter, args)...)
	cmd.Env = []string{"HOME=/root", "LANG=C.UTF-8", "PATH=/usr/sbin:/usr/bin:/usr/lib/wine", "WINEDEBUG=-all,+eventlog", "WINEDLLOVERRIDES=mscoree,mshtml="}
	return cmd
}

// noFonts matches a warning of every process under Wine. The root has neither FreeType nor fonts.
var noFonts = regexp.MustCompile(`(?s)Wine cannot find the FreeType.*?freetype\.org\n`)

// attempt runs a program. Its output goes to a file, which daemons may keep open.
func (g *guest) attempt(name string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(g.t.Context(), patience)
	defer cancel()
	out := must(os.CreateTemp(g.dir, "output"))
	defer out.Close()
	cmd := g.Command(ctx, name, args...)
	cmd.Stdout, cmd.Stderr = out, out
	err := cmd.Run()
	return strings.TrimSpace(noFonts.ReplaceAllString(string(must(os.ReadFile(out.Name()))), "")), err
}

func (g *guest) shell(script string, args ...string) string {
	g.t.Helper()
	out, err := g.attempt("sh", append([]string{"-ec", script, "sh"}, args...)...)
	require.NoError(g.t, err, "%s %s\n%s", script, args, out)
	return out
}

// file returns the path at which the test finds a file of the guest.
func (g *guest) file(path string) string {
	return filepath.Join("/proc", strconv.Itoa(g.init.Process.Pid), "root", path)
}

// read returns the text of a small file of the guest, or "".
func (g *guest) read(path string) string { return strings.TrimSpace(tail(g.file(path))) }

// write creates an executable file in the guest, and returns its path there.
func (g *guest) write(path, content string) string {
	g.t.Helper()
	require.NoError(g.t, os.MkdirAll(filepath.Dir(g.file(path)), 0o755))
	require.NoError(g.t, os.WriteFile(g.file(path), []byte(content), 0o755))
	return path
}

// awaitAgent waits for a poll of a1, and for one of a version if that is not empty.
func (m *mesh) awaitAgent(version string) {
	m.t.Helper()
	m.eventually("a1 polls "+version, func() bool {
		if _, _, err := m.try("agents", "show", "a1"); err != nil {
			return false
		}
		var a agentView
		m.runJSON(&a, "agents", "show", "a1")
		return a.Presence != nil && a.Presence.Version == cmp.Or(version, a.Presence.Version)
	})
}

// sendToAgent creates a rollout to a1, and returns the ID of its command.
func (m *mesh) sendToAgent(args ...string) string {
	m.t.Helper()
	var r rollout
	m.runJSON(&r, append([]string{"rollout", "create", "--to", "agent:a1", "--no-retry"}, args...)...)
	return r.ID + ":a1"
}

// shipToAgent publishes a payload, and returns the ID of the command that installs it on a1.
func (m *mesh) shipToAgent(file, name, version string, flags ...string) string {
	m.t.Helper()
	m.run(append([]string{"publish", file, "--name", name, "--version", version, "--zstd", "0"}, flags...)...)
	return m.sendToAgent(name, "--version", version)
}

// endsAs waits for the end of a command, and returns the message of its failure.
func (m *mesh) endsAs(want api.State, id string) string {
	m.t.Helper()
	var c api.Command
	m.eventually("command "+id+" ends", func() bool {
		m.runJSON(&c, "commands", id)
		return !c.EndedAt.IsZero()
	})
	message := cmp.Or(c.Failure, &api.Failure{}).Message
	require.Equal(m.t, want, c.State, message)
	m.t.Logf("%s %s %s: %s %.200q", c.Kind, c.Artifact, c.Version, c.State, message)
	return message
}

// awaitRebootRequest waits until the agent's reboot command has created a path, and removes it.
func (g *guest) awaitRebootRequest(path, id string) {
	g.t.Helper()
	var c api.Command
	g.eventually("the agent asks for a reboot", func() bool {
		g.runJSON(&c, "commands", id)
		return !c.EndedAt.IsZero() || os.Remove(g.file(path)) == nil
	})
	require.Zero(g.t, c.EndedAt, "the command has ended without a reboot: %+v", c.Failure)
}
