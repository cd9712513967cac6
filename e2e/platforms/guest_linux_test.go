package platforms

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
	"redflag/e2e/harness"
	"redflag/internal/testing/testwait"
	"redflag/internal/testing/tier"
)

// platformTest skips a test outside of make test-platforms or without its programs, and returns the
// directory with the binaries of other platforms.
func platformTest(t *testing.T, programs ...string) string {
	t.Helper()
	dir := os.Getenv("REDFLAG_PLATFORMS")
	if dir == "" {
		t.Skip("make test-platforms runs this test")
	}
	tier.Programs(t, programs...)
	t.Parallel()
	return dir
}

// guest is a machine with Debian 13: a copy-on-write view of the root that .ci/debian13 has made,
// with mounts and processes of its own. It has the directory of its mesh, and no disks.
type guest struct {
	*harness.Mesh
	root string
	init *exec.Cmd
}

func newGuest(t *testing.T) *guest {
	t.Helper()
	root := cmp.Or(os.Getenv("REDFLAG_DEBIAN13"), "/var/cache/redflag-tests/debian13")
	if _, err := os.Stat(filepath.Join(root, ".packages")); err != nil || os.Getuid() != 0 {
		tier.Missing(t, "this test needs root, and the root file system that .ci/debian13 makes")
	}
	g := &guest{Mesh: harness.NewMesh(t), root: root}
	g.powerOn()
	t.Cleanup(g.powerOff)
	g.Found()
	return g
}

// guestInit is the first process of a guest. It exits when its standard input closes, which is when the test ends.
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
	g.T.Helper()
	g.init = exec.Command("sh", "-ec", guestInit, "init", g.root, g.Bin)
	g.init.Dir, g.init.Stderr = g.Dir, os.Stderr
	g.init.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWPID}
	_, err := g.init.StdinPipe()
	require.NoError(g.T, err)
	out, err := g.init.StdoutPipe()
	require.NoError(g.T, err)
	require.NoError(g.T, g.init.Start())
	_, err = bufio.NewReader(out).ReadString('\n')
	require.NoError(g.T, err, "the guest starts")
}

// powerOff kills all processes of the guest.
func (g *guest) powerOff() {
	_ = g.init.Process.Kill()
	_ = g.init.Wait()
}

// Command implements runner.
func (g *guest) Command(ctx context.Context, name string, args ...string) *exec.Cmd {
	if name == g.Bin {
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
	ctx, cancel := context.WithTimeout(g.T.Context(), testwait.Patience)
	defer cancel()
	out := harness.Must(os.CreateTemp(g.Dir, "output"))
	defer out.Close()
	cmd := g.Command(ctx, name, args...)
	cmd.Stdout, cmd.Stderr = out, out
	err := cmd.Run()
	return strings.TrimSpace(noFonts.ReplaceAllString(string(harness.Must(os.ReadFile(out.Name()))), "")), err
}

func (g *guest) shell(script string, args ...string) string {
	g.T.Helper()
	out, err := g.attempt("sh", append([]string{"-ec", script, "sh"}, args...)...)
	require.NoError(g.T, err, "%s %s\n%s", script, args, out)
	return out
}

// file returns the path at which the test finds a file of the guest.
func (g *guest) file(path string) string {
	return filepath.Join("/proc", strconv.Itoa(g.init.Process.Pid), "root", path)
}

// read returns the text of a small file of the guest, or "".
func (g *guest) read(path string) string { return strings.TrimSpace(harness.Tail(g.file(path))) }

// write creates an executable file in the guest, and returns its path there.
func (g *guest) write(path, content string) string {
	g.T.Helper()
	require.NoError(g.T, os.MkdirAll(filepath.Dir(g.file(path)), 0o755))
	require.NoError(g.T, os.WriteFile(g.file(path), []byte(content), 0o755))
	return path
}

// sendToAgent creates a rollout to a1, and returns the ID of its command.
func (g *guest) sendToAgent(args ...string) string {
	g.T.Helper()
	var r harness.Rollout
	g.RunJSON(&r, append([]string{"rollout", "create", "--to", "agent:a1", "--no-retry"}, args...)...)
	return r.ID + ":a1"
}

// shipToAgent publishes a payload, and returns the ID of the command that installs it on a1.
func (g *guest) shipToAgent(file, name, version string, flags ...string) string {
	g.T.Helper()
	g.Run(append([]string{"publish", file, "--name", name, "--version", version, "--zstd", "0"}, flags...)...)
	return g.sendToAgent(name, "--version", version)
}

// endsAs waits for the end of a command, and returns the message of its failure.
func (g *guest) endsAs(want api.State, id string) string {
	g.T.Helper()
	var c api.Command
	g.Eventually("command "+id+" ends", func() bool {
		g.RunJSON(&c, "commands", id)
		return !c.EndedAt.IsZero()
	})
	message := cmp.Or(c.Failure, &api.Failure{}).Message
	require.Equal(g.T, want, c.State, message)
	g.T.Logf("%s %s %s: %s %.200q", c.Kind, c.Artifact, c.Version, c.State, message)
	return message
}

// awaitRebootRequest waits until the agent's reboot command has created a path, and removes it.
func (g *guest) awaitRebootRequest(path, id string) {
	g.T.Helper()
	var c api.Command
	g.Eventually("the agent asks for a reboot", func() bool {
		g.RunJSON(&c, "commands", id)
		return !c.EndedAt.IsZero() || os.Remove(g.file(path)) == nil
	})
	require.Zero(g.T, c.EndedAt, "the command has ended without a reboot: %+v", c.Failure)
}
