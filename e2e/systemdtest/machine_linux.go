package systemdtest

import (
	"bufio"
	"cmp"
	"context"
	_ "embed"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/testwait"
	"redflag/internal/testing/tier"
)

//go:embed boot.sh
var bootScript string

// Log is the file on a machine that receives the standard error of all its services.
const Log = "/var/log/services.log"

// Priority is the option of nice that gives a machine three times the processor time of other processes. An install
// is many calls of a package manager in a row, each with one thread. Beside the tens of threads of the clusters in
// other tests, each call would take up to forty times as long as on a machine of its own.
const Priority = "--adjustment=-5"

// Config describes a machine.
type Config struct {
	Name    string   // its host name
	System  string   // the directory of which it is a copy; empty for this machine
	Network string   // path of its network namespace; empty to use the test's namespace
	Shared  []string // directories that the machine sees at the same paths, and can change
	// Containers gives the machine control groups of version 2, which a container engine needs.
	Containers bool
}

// Machine is a running machine.
type Machine struct {
	Holder *exec.Cmd // its process is in the machine's namespaces
	Root   string    // the machine's root, as that process sees it
}

// Boot starts a machine that stops with the test, even if the test is killed. It skips the test on
// a system that cannot run one.
func Boot(t *testing.T, c Config) *Machine {
	t.Helper()
	if _, err := os.Stat("/usr/lib/systemd/systemd"); err != nil || os.Geteuid() != 0 {
		tier.Missing(t, "this test needs root and systemd")
	}
	dir := t.TempDir()
	m := &Machine{Root: filepath.Join(dir, "root")}
	version2 := c.System != "" || c.Containers
	m.Holder = exec.CommandContext(context.WithoutCancel(t.Context()), "sh", append([]string{
		"-c", `echo 0 >"$0/cgroup.procs" && exec "$@"`, controlGroup(t, version2),
		"nice", Priority, "nsenter", "--net=" + cmp.Or(c.Network, "/proc/self/ns/net"),
		"unshare", "--mount", "--propagation", "private", "--pid", "--fork", "--kill-child", "--cgroup", "--uts", "--ipc",
		"sh", "-c", bootScript, "sh", dir, c.Name, cmp.Or(c.System, "/"),
	}, c.Shared...)...)
	m.Holder.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "version2=" + strconv.FormatBool(version2)}
	m.Holder.Stderr = os.Stderr
	m.Holder.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := m.Holder.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, m.Holder.Start())
	t.Cleanup(func() {
		if log, _ := os.ReadFile(m.Path(Log)); t.Failed() && len(log) > 0 {
			t.Logf("log of %s:\n%s", c.Name, log[max(0, len(log)-4096):])
		}
		_ = m.Holder.Process.Kill()
		_ = m.Holder.Wait()
	})
	if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
		tier.Missing(t, "this test needs namespaces, and overlayfs above the root file system")
	}
	for start := time.Now(); m.Command(t.Context(), "systemctl", "is-active", "test.target").Run() != nil; time.Sleep(50 * time.Millisecond) {
		require.Less(t, time.Since(start), testwait.Patience, "systemd has not booted; its own messages are above, and those of its services in the log below")
	}
	return m
}

// Command returns a command that runs on the machine as root.
func (m *Machine) Command(ctx context.Context, name string, args ...string) *exec.Cmd {
	pid := strconv.Itoa(m.Holder.Process.Pid)
	enter := []string{"--target", pid, "--mount", "--net", "--uts", "--ipc", "--pid=/proc/" + pid + "/ns/pid_for_children", "chroot", m.Root, name}
	return exec.CommandContext(ctx, "nsenter", slices.Concat(enter, args)...)
}

// Path returns the path at which the test finds a file of the machine. An absolute link in the path leads out
// of the machine.
func (m *Machine) Path(name string) string {
	return filepath.Join("/proc", strconv.Itoa(m.Holder.Process.Pid), "root", m.Root, name)
}

// controlGroup creates a control group for one systemd. The group is removed along with everything that systemd creates
// in it. systemd 256 and later need version 2, also on a host that uses version 1 beside it.
func controlGroup(t *testing.T, version2 bool) string {
	t.Helper()
	const mounted = "/sys/fs/cgroup"
	parent := filepath.Join(mounted, "systemd")
	if _, err := os.Stat(parent); err != nil { // control groups of version 2
		b, err := os.ReadFile("/proc/self/cgroup")
		require.NoError(t, err)
		parent = filepath.Join(mounted, strings.TrimPrefix(strings.TrimSpace(string(b)), "0::"))
	} else if version2 {
		parent = filepath.Join(mounted, "unified")
	}
	group, err := os.MkdirTemp(parent, "redflag-test-") //nolint:usetesting // this is a control group, not a temporary directory
	if err != nil {
		tier.Missing(t, "no control group can be made: "+err.Error())
	}
	t.Cleanup(func() {
		// The processes of the namespace end a little after its first one.
		require.Eventually(t, func() bool {
			_ = exec.CommandContext(context.WithoutCancel(t.Context()), "find", group, "-depth", "-type", "d", "-exec", "rmdir", "{}", ";").Run()
			_, err := os.Stat(group)
			return errors.Is(err, os.ErrNotExist)
		}, testwait.Patience, 50*time.Millisecond, "%s is not removed", group)
	})
	return group
}
