//go:build linux

package harness

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/systemdtest"
	"redflag/internal/testing/testwait"
	"redflag/internal/testing/tier"
)

// PrivateRoot is a machine of its own for one test: an agent that runs as root
// in an overlay copy of this machine, with an empty dpkg database and no package sources.
// An install there affects nothing outside it. All private roots share one node.
//
// Mounts and processes live in namespaces that end with the test, also when the
// test binary is killed: the first process of the root reads a pipe of ours.
type PrivateRoot struct {
	*Mesh
	Agent  string    // id of the agent
	holder *exec.Cmd // its process is in the mount namespace of the root
	root   string    // the root, as seen in that namespace
}

// makeRoot mounts a copy of the system $3 below $1, with the binary $2 as its redflag,
// and keeps an agent with the remaining arguments running in it, as a service
// manager does. /run/agent.pid names the agent; while /run/agent.off exists, it
// is not started again.
const makeRoot = `
set -e
mount -t tmpfs -o size=4g,mode=755 none "$1"
cd "$1"
mkdir -p up work root dpkg/info dpkg/updates dpkg/triggers
: > dpkg/status
: > dpkg/available
mount -t overlay none -o lowerdir="$3",upperdir=up,workdir=work root
mount -t proc none root/proc
mount --rbind /dev root/dev
mount -t tmpfs none root/run
test "$3" != / || mount --bind dpkg root/var/lib/dpkg
: > root/usr/local/bin/redflag
mount --bind "$2" root/usr/local/bin/redflag
mount -t tmpfs -o mode=1777 none root/tmp
rm -rf root/var/cache/apt/archives/*.deb root/var/lib/apt/lists/* root/etc/apt/sources.list root/etc/apt/sources.list.d/*
shift 3
exec chroot root /bin/sh -c '
cd /root
while :; do
  if ! test -e /run/agent.off; then
    /usr/local/bin/redflag agent "$@" >> /var/log/agent.log 2>&1 &
    echo $! > /run/agent.pid
    wait $! || :
  fi
  sleep 0.1
done &
echo ready
cat' sh "$@"
`

var rootsMade atomic.Int32

// NewPrivateRoot starts an agent in a private root and waits until it is
// enrolled. flags are extra flags for redflag agent. It skips the test on a
// machine where that cannot be had.
func NewPrivateRoot(t *testing.T, flags ...string) *PrivateRoot {
	t.Helper()
	NeedPrivateRoots(t)
	return NewPrivateRootOf(SharedNode(t), flags...)
}

// NeedPrivateRoots skips the test if this machine does not support private roots.
func NeedPrivateRoots(t *testing.T) {
	t.Helper()
	tier.Root(t)
	tier.Programs(t, "unshare", "nsenter", "chroot", "mount")
	if why := noPrivateRoots(); why != "" {
		tier.Missing(t, "private roots need overlayfs: "+why)
	}
}

// NewPrivateRootOf is like NewPrivateRoot, but uses the caller's node.
func NewPrivateRootOf(m *Mesh, flags ...string) *PrivateRoot {
	m.T.Helper()
	return NewPrivateSystem(m, nil, "/", "root"+strconv.Itoa(int(rootsMade.Add(1))), append([]string{"--swarm-listen", "127.0.0.1:0"}, flags...)...)
}

// NewPrivateSystem is like NewPrivateRootOf for a copy of the system in a directory, on a host of a test network. The
// copy has the installed packages of that system, unless that is this machine. Flags may name another region, and its node.
func NewPrivateSystem(m *Mesh, on Runner, system, agent string, flags ...string) *PrivateRoot {
	t := m.T
	t.Helper()
	r := &PrivateRoot{Mesh: m, Agent: agent}
	dir := t.TempDir()
	r.root = filepath.Join(dir, "root")
	if !slices.Contains(flags, "--region") {
		flags = append([]string{"--region", "eu", "--node", r.First.Runtime.Mesh}, flags...)
	} else if !slices.Contains(flags, "--node") {
		flags = append(flags, "--node", r.First.Runtime.Mesh)
	}
	args := append([]string{
		systemdtest.Priority, "unshare", "--mount", "--propagation", "private", "--pid", "--fork", "--kill-child", "sh", "-c", makeRoot, "sh", dir, cmp.Or(r.AgentBin, r.Bin), system,
		"--id", r.Agent, "--data-dir", "/var/lib/redflag-agent", "--token", r.Run("token", "create"),
	}, flags...)
	r.holder = CommandOn(context.Background(), on, "nice", args...)
	r.holder.Env = append(os.Environ(), "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")
	r.holder.Stderr = os.Stderr
	hold, err := r.holder.StdinPipe()
	require.NoError(t, err)
	out, err := r.holder.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, r.holder.Start())
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("log of the node:\n%s\nlog of %s:\n%s", Tail(r.First.log), r.Agent, Tail(r.Path("var/log/agent.log")))
		}
		_ = hold.Close()
		_ = r.holder.Wait()
	})
	line, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err, "the private root is not mounted")
	require.Equal(t, "ready\n", line)
	r.Retry(r.Agent+" is enrolled", "agents", "show", r.Agent)
	return r
}

// noPrivateRoots says why there are none on this machine, or nothing.
var noPrivateRoots = sync.OnceValue(func() string {
	dir, err := os.MkdirTemp("", "redflag-overlay-")
	if err != nil {
		return err.Error()
	}
	defer os.RemoveAll(dir)
	const try = `mount -t tmpfs none "$1" && cd "$1" && mkdir up work root && mount -t overlay none -o lowerdir=/,upperdir=up,workdir=work root`
	out, err := exec.Command("unshare", "--mount", "--propagation", "private", "--pid", "--fork", "sh", "-c", try, "sh", dir).CombinedOutput()
	if err != nil {
		return fmt.Sprintf("%v: %s", err, out)
	}
	return ""
})

// Path returns where the test finds a path of the private root. An absolute
// link on the way leads out of it: read such a file with sh.
func (r *PrivateRoot) Path(name string) string {
	return filepath.Join("/proc", strconv.Itoa(r.holder.Process.Pid), "root", r.root, name)
}

// Read returns the content of a file in the root, or the reason why it cannot be read.
func (r *PrivateRoot) Read(name string) string {
	r.T.Helper()
	b, err := os.ReadFile(r.Path(name))
	if err != nil {
		return err.Error()
	}
	return string(b)
}

// Write writes a file in the root.
func (r *PrivateRoot) Write(name, content string, mode os.FileMode) {
	r.T.Helper()
	require.NoError(r.T, os.MkdirAll(filepath.Dir(r.Path(name)), 0o755))
	require.NoError(r.T, os.WriteFile(r.Path(name), []byte(content), mode))
	require.NoError(r.T, os.Chmod(r.Path(name), mode))
}

// Sh runs a shell script in the root, as an administrator of the machine does.
func (r *PrivateRoot) Sh(script string) (output string, err error) {
	r.T.Helper()
	ctx, cancel := context.WithTimeout(r.T.Context(), cmp.Or(r.CommandTime, testwait.Patience))
	defer cancel()
	ns := filepath.Join("/proc", strconv.Itoa(r.holder.Process.Pid), "ns")
	cmd := exec.CommandContext(ctx, "nsenter", "--net="+filepath.Join(ns, "net"), "--mount="+filepath.Join(ns, "mnt"), "--pid="+filepath.Join(ns, "pid_for_children"),
		"chroot", r.root, "/bin/sh", "-c", script)
	cmd.Env = append(os.Environ(), "ZYPP_LOCK_TIMEOUT=60") // the agent takes zypper's lock to ask whether to reboot
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// StopAgent stops the agent as a service manager does, and waits until it has exited.
func (r *PrivateRoot) StopAgent() {
	r.T.Helper()
	r.Must("touch /run/agent.off; pid=$(cat /run/agent.pid); kill $pid; while test -d /proc/$pid; do sleep 0.1; done")
}

// StartAgent lets the agent run again after StopAgent.
func (r *PrivateRoot) StartAgent() {
	r.T.Helper()
	r.Must("rm /run/agent.off")
}

// ResizeDisk sets the room for what is written in the root, such as "2g".
func (r *PrivateRoot) ResizeDisk(size string) {
	r.T.Helper()
	out, err := exec.Command("nsenter", "--mount", "--target", strconv.Itoa(r.holder.Process.Pid),
		"mount", "-o", "remount,size="+size, filepath.Dir(r.root)).CombinedOutput()
	require.NoError(r.T, err, "%s", out)
}

// Must is like Sh for a script that must succeed.
func (r *PrivateRoot) Must(script string) string {
	r.T.Helper()
	out, err := r.Sh(script)
	require.NoError(r.T, err, "%s\n%s", script, out)
	return out
}
