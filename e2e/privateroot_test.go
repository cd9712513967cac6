//go:build linux

package e2e

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// privateRoot is a machine of its own for one test: an agent that runs as root
// in an overlay copy of this machine, with an empty dpkg database. What an
// install does there touches nothing else. All private roots share one node.
//
// Mounts and processes live in namespaces that end with the test, also when the
// test binary is killed: the first process of the root reads a pipe of ours.
type privateRoot struct {
	*mesh
	agent  string    // id of the agent
	holder *exec.Cmd // its process is in the mount namespace of the root
	root   string    // the root, as seen in that namespace
}

// makeRoot mounts a private root below $1, with the binary $2 as its redflag,
// and keeps an agent with the remaining arguments running in it, as a service
// manager does. /run/agent.pid names the agent; while /run/agent.off exists, it
// is not started again.
const makeRoot = `
set -e
mount -t tmpfs -o size=1g,mode=755 none "$1"
cd "$1"
mkdir -p up work root dpkg/info dpkg/updates dpkg/triggers
: > dpkg/status
: > dpkg/available
mount -t overlay none -o lowerdir=/,upperdir=up,workdir=work root
mount -t proc none root/proc
mount --rbind /dev root/dev
mount -t tmpfs none root/run
mount --bind dpkg root/var/lib/dpkg
: > root/usr/local/bin/redflag
mount --bind "$2" root/usr/local/bin/redflag
mount -t tmpfs -o mode=1777 none root/tmp
rm -f root/var/cache/apt/archives/*.deb
shift 2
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

// newPrivateRoot starts an agent in a private root and waits until it is
// enrolled. flags are further ones of redflag agent. It skips the test on a
// machine where that cannot be had.
func newPrivateRoot(t *testing.T, flags ...string) *privateRoot {
	t.Helper()
	needPrivateRoots(t)
	return newPrivateRootOf(sharedNode(t), flags...)
}

func needPrivateRoots(t *testing.T) {
	t.Helper()
	if why := noPrivateRoots(); why != "" {
		t.Skip("private roots need root, overlayfs and util-linux: " + why)
	}
}

// newPrivateRootOf is newPrivateRoot with a node of the caller's.
func newPrivateRootOf(m *mesh, flags ...string) *privateRoot {
	t := m.t
	t.Helper()
	r := &privateRoot{mesh: m, agent: "root" + strconv.Itoa(int(rootsMade.Add(1)))}
	dir := t.TempDir()
	r.root = filepath.Join(dir, "root")
	args := append([]string{
		"--mount", "--propagation", "private", "--pid", "--fork", "--kill-child", "sh", "-c", makeRoot, "sh", dir, r.bin,
		"--id", r.agent, "--region", "eu", "--data-dir", "/var/lib/redflag-agent", "--swarm-listen", "127.0.0.1:0",
		"--node", r.first.runtime.Mesh, "--token", r.run("token", "create"),
	}, flags...)
	r.holder = exec.Command("unshare", args...)
	r.holder.Env = append(os.Environ(), "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")
	r.holder.Stderr = os.Stderr
	hold, err := r.holder.StdinPipe()
	require.NoError(t, err)
	out, err := r.holder.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, r.holder.Start())
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("log of the node:\n%s\nlog of %s:\n%s", tail(r.first.log), r.agent, tail(r.path("var/log/agent.log")))
		}
		_ = hold.Close()
		_ = r.holder.Wait()
	})
	line, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err, "the private root is not mounted")
	require.Equal(t, "ready\n", line)
	r.eventually(r.agent+" is enrolled", func() bool {
		_, _, err := r.try("agents", "show", r.agent)
		return err == nil
	})
	return r
}

// noPrivateRoots says why there are none on this machine, or nothing.
var noPrivateRoots = sync.OnceValue(func() string {
	if os.Geteuid() != 0 {
		return "the tests do not run as root"
	}
	for _, tool := range []string{"unshare", "nsenter", "chroot", "mount"} {
		if _, err := exec.LookPath(tool); err != nil {
			return err.Error()
		}
	}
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

// shared is the node of all private roots. TestMain stops it.
var shared struct {
	sync.Mutex
	mesh *mesh
	// signing makes publications wait for each other: they use one folder of keys.
	signing sync.Mutex
}

// sharedNode returns the mesh of the shared node, for the test t.
func sharedNode(t *testing.T) *mesh {
	t.Helper()
	shared.Lock()
	defer shared.Unlock()
	if shared.mesh == nil {
		bin, err := buildOnce()
		require.NoError(t, err)
		dir, err := os.MkdirTemp("", "redflag-shared-") //nolint:usetesting // it outlives the test
		require.NoError(t, err)
		atExit = append(atExit, func() { _ = os.RemoveAll(dir) })
		m := &mesh{t: t, bin: bin, dir: dir, lasts: true, host: mortal{}}
		m.found()
		shared.mesh = m
	}
	m := *shared.mesh
	m.t = t
	return &m
}

// mortal starts processes that end with the test binary, however that ends.
type mortal struct{}

// Command implements runner.
func (mortal) Command(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// path returns where the test finds a path of the private root. An absolute
// link on the way leads out of it: read such a file with sh.
func (r *privateRoot) path(name string) string {
	return filepath.Join("/proc", strconv.Itoa(r.holder.Process.Pid), "root", r.root, name)
}

// read returns the content of a file in the root, or the reason why there is none.
func (r *privateRoot) read(name string) string {
	r.t.Helper()
	b, err := os.ReadFile(r.path(name))
	if err != nil {
		return err.Error()
	}
	return string(b)
}

// write writes a file in the root.
func (r *privateRoot) write(name, content string, mode os.FileMode) {
	r.t.Helper()
	require.NoError(r.t, os.MkdirAll(filepath.Dir(r.path(name)), 0o755))
	require.NoError(r.t, os.WriteFile(r.path(name), []byte(content), mode))
	require.NoError(r.t, os.Chmod(r.path(name), mode))
}

// sh runs a shell script in the root, as an administrator of the machine does.
func (r *privateRoot) sh(script string) (output string, err error) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), patience)
	defer cancel()
	ns := filepath.Join("/proc", strconv.Itoa(r.holder.Process.Pid), "ns")
	cmd := exec.CommandContext(ctx, "nsenter", "--mount="+filepath.Join(ns, "mnt"), "--pid="+filepath.Join(ns, "pid_for_children"),
		"chroot", r.root, "/bin/sh", "-c", script)
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// must is sh for a script that has to succeed.
func (r *privateRoot) must(script string) string {
	r.t.Helper()
	out, err := r.sh(script)
	require.NoError(r.t, err, "%s\n%s", script, out)
	return out
}

// publish publishes the file of this machine at path, and returns what the
// command printed.
func (r *privateRoot) publish(path, name, version string, flags ...string) string {
	r.t.Helper()
	out, err := r.tryPublish(path, name, version, flags...)
	require.NoError(r.t, err, out)
	return out
}

func (r *privateRoot) tryPublish(path, name, version string, flags ...string) (string, error) {
	r.t.Helper()
	shared.signing.Lock()
	defer shared.signing.Unlock()
	out, errOut, err := r.try(append([]string{"publish", path, "--name", name, "--version", version}, flags...)...)
	return out + errOut, err
}

// rollOut rolls a version out to the agent, without retries, and returns the
// command when it is finished.
func (r *privateRoot) rollOut(name, version string, flags ...string) command {
	r.t.Helper()
	var made rollout
	r.runJSON(&made, append([]string{"rollout", "create", name, "--version", version, "--to", "agent:" + r.agent, "--no-retry"}, flags...)...)
	r.eventually("rollout "+made.ID+" ends", func() bool {
		r.runJSON(&made, "rollout", "show", made.ID)
		return made.State == "done"
	})
	return r.command(made, r.agent)
}

// succeeds rolls a version out to the agent, which must end well.
func (r *privateRoot) succeeds(name, version string) command {
	r.t.Helper()
	c := r.rollOut(name, version)
	require.Equal(r.t, "succeeded", c.State, "%s %s: %+v", name, version, c.Failure)
	return c
}

// deb is a small package.
type deb struct {
	name, version string
	arch          string // all, if empty
	depends       string
	source        string // name of its source package
	docsIn        string // package to which /usr/share/doc/NAME is a link
	fields        string // further lines of its control file
	// The lines of its maintainer scripts; none if empty.
	preinst, postinst, prerm, postrm string
	conffile                         string            // content of /etc/NAME.conf
	files                            map[string]string // content by path, besides /usr/share/NAME/version
}

// pack builds the package on this machine and returns its path.
func (r *privateRoot) pack(d deb) string {
	r.t.Helper()
	dir, err := os.MkdirTemp(r.t.TempDir(), "deb")
	require.NoError(r.t, err)
	write := func(name, content string, mode os.FileMode) {
		path := filepath.Join(dir, "pkg", name)
		require.NoError(r.t, os.MkdirAll(filepath.Dir(path), 0o755))
		require.NoError(r.t, os.WriteFile(path, []byte(content), mode))
	}
	if d.arch == "" {
		d.arch = "all"
	}
	control := fmt.Sprintf("Package: %s\nVersion: %s\nArchitecture: %s\nMaintainer: nobody <nobody@example.invalid>\nDescription: a test\n", d.name, d.version, d.arch)
	if d.depends != "" {
		control += "Depends: " + d.depends + "\n"
	}
	if d.source != "" {
		control += "Source: " + d.source + "\n"
	}
	if docs := filepath.Join(dir, "pkg/usr/share/doc"); d.docsIn != "" {
		require.NoError(r.t, os.MkdirAll(docs, 0o755))
		require.NoError(r.t, os.Symlink(d.docsIn, filepath.Join(docs, d.name)))
	}
	write("DEBIAN/control", control+d.fields, 0o644)
	for name, lines := range map[string]string{"preinst": d.preinst, "postinst": d.postinst, "prerm": d.prerm, "postrm": d.postrm} {
		if lines != "" {
			write("DEBIAN/"+name, "#!/bin/sh\n"+lines+"\n", 0o755)
		}
	}
	if d.conffile != "" {
		write("DEBIAN/conffiles", "/etc/"+d.name+".conf\n", 0o644)
		write("etc/"+d.name+".conf", d.conffile, 0o644)
	}
	write("usr/share/"+d.name+"/version", d.version, 0o644)
	for name, content := range d.files {
		write(name, content, 0o644)
	}
	path := filepath.Join(dir, fmt.Sprintf("%s_%s_%s.deb", d.name, strings.ReplaceAll(d.version, ":", "%3a"), d.arch))
	out, err := exec.Command("dpkg-deb", "-Zgzip", "--root-owner-group", "--build", filepath.Join(dir, "pkg"), path).CombinedOutput()
	require.NoError(r.t, err, string(out))
	return path
}

// installByHand installs a package as an administrator does, without RedFlag.
func (r *privateRoot) installByHand(debPath string) {
	r.t.Helper()
	b, err := os.ReadFile(debPath)
	require.NoError(r.t, err)
	r.write("/root/by-hand.deb", string(b), 0o644)
	r.must("DEBIAN_FRONTEND=noninteractive dpkg --install /root/by-hand.deb")
}

// dpkg returns the version and the state of a package in the words of
// dpkg-query, such as "1.0 install ok installed", or "none".
func (r *privateRoot) dpkg(name string) string {
	r.t.Helper()
	out, err := r.sh("dpkg-query --show --showformat='${Version} ${Status}' " + name)
	if err != nil {
		return "none"
	}
	return out
}

// payload writes a file to publish, on this machine.
func (r *privateRoot) payload(content string) string {
	r.t.Helper()
	path := filepath.Join(r.t.TempDir(), "payload.bin")
	require.NoError(r.t, os.WriteFile(path, []byte(content), 0o600))
	return path
}
