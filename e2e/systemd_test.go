//go:build linux

package e2e

import (
	"bufio"
	"bytes"
	"debug/elf"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/packaging"
)

// bootRoot boots a private root below $1 with systemd as its first process, which runs
// the agent of the package $2 with the configuration $3.
const bootRoot = `
set -e
mount -t tmpfs -o size=1g,mode=755 none "$1"
cd "$1"
mkdir -p up work root dpkg/info dpkg/updates dpkg/triggers
: > dpkg/status
: > dpkg/available
mount -t overlay none -o lowerdir=/,upperdir=up,workdir=work root
cd root
mount -t proc none proc
mount --rbind /dev dev
mount -t tmpfs none run
mount -t tmpfs -o mode=1777 none tmp
mount --bind ../dpkg var/lib/dpkg
mount -t tmpfs none sys
mkdir -p sys/fs/cgroup
if test -d /sys/fs/cgroup/systemd; then
  mount -t tmpfs none sys/fs/cgroup
  mkdir sys/fs/cgroup/systemd
  mount -t cgroup -o none,name=systemd none sys/fs/cgroup/systemd
  mount -o remount,ro sys/fs/cgroup
else
  mount -t cgroup2 none sys/fs/cgroup
fi
rm -rf var/cache/apt/archives/*.deb etc/systemd/system/* usr/lib/systemd/system/*.wants usr/bin/redflag
for t in sysinit basic; do printf '[Unit]\n' > etc/systemd/system/$t.target; done
printf '[Unit]\nWants=redflag-agent.service\n' > etc/systemd/system/test.target
mkdir -p etc/redflag etc/systemd/system/redflag-agent.service.d
cp "$3" etc/redflag/agent.yaml
cp "$2" root/agent.deb
chroot . dpkg --install /root/agent.deb >&2
cp usr/share/doc/redflag/redflag-agent-system.conf etc/systemd/system/redflag-agent.service.d/system.conf
printf '[Service]\nStandardError=append:/var/log/agent.log\n' > etc/systemd/system/redflag-agent.service.d/log.conf
echo ready
exec env -i container=redflag PATH=/usr/sbin:/usr/bin:/sbin:/bin chroot . /usr/lib/systemd/systemd --system --unit=test.target --log-target=null
`

// agentPackage builds the package of the agent, with the units and scripts that the real
// one has.
func agentPackage(t *testing.T, bin, version string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "pkg")
	write := func(name string, content []byte, mode os.FileMode) {
		path := filepath.Join(dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		require.NoError(t, os.WriteFile(path, content, mode))
	}
	control := "Package: redflag\nVersion: " + version + "\nArchitecture: all\nMaintainer: nobody <nobody@example.invalid>\nDescription: a test\n"
	write("DEBIAN/control", []byte(control), 0o644)
	for script, source := range map[string]string{"postinst": "postinstall.sh", "prerm": "preremove.sh"} {
		content, err := os.ReadFile(filepath.Join("..", "packaging", source))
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
	output, err := exec.Command("dpkg-deb", "-Zgzip", "-z1", "--root-owner-group", "--build", dir, path).CombinedOutput()
	require.NoError(t, err, string(output))
	return path
}

// controlGroup makes a control group for a systemd of its own, which is removed with all
// that systemd makes in it.
func controlGroup(t *testing.T, name string) string {
	t.Helper()
	const mounted = "/sys/fs/cgroup"
	parent := filepath.Join(mounted, "systemd")
	if _, err := os.Stat(parent); err != nil { // control groups of version 2
		b, err := os.ReadFile("/proc/self/cgroup")
		require.NoError(t, err)
		parent = filepath.Join(mounted, strings.TrimPrefix(strings.TrimSpace(string(b)), "0::"))
	}
	group := filepath.Join(parent, fmt.Sprintf("redflag-test-%d-%s", os.Getpid(), name))
	if err := os.Mkdir(group, 0o755); err != nil {
		t.Skip("no control group can be made: ", err)
	}
	t.Cleanup(func() {
		// The processes of the namespace end a little after its first one.
		require.Eventually(t, func() bool {
			_ = exec.Command("find", group, "-depth", "-type", "d", "-exec", "rmdir", "{}", ";").Run()
			_, err := os.Stat(group)
			return errors.Is(err, os.ErrNotExist)
		}, patience, 50*time.Millisecond, "%s is not removed", group)
	})
	return group
}

// bootPrivateRoot starts a private root whose first process is the real systemd. It skips
// the test on a machine where that cannot be had.
func bootPrivateRoot(t *testing.T, debPath string) *privateRoot {
	t.Helper()
	if why := noPrivateRoots(); why != "" {
		t.Skip("private roots need root, overlayfs and util-linux: " + why)
	}
	if _, err := os.Stat("/usr/lib/systemd/systemd"); err != nil {
		t.Skip("systemd is not on this machine")
	}
	r := &privateRoot{mesh: sharedNode(t), agent: "booted" + strconv.Itoa(int(rootsMade.Add(1)))}
	dir := t.TempDir()
	r.root = filepath.Join(dir, "root")
	config := filepath.Join(t.TempDir(), "agent.yaml")
	text := fmt.Sprintf("id: %s\nregion: eu\nnode: [%s]\ntoken: %s\nswarm-listen: 127.0.0.1:0\n", r.agent, r.first.runtime.Mesh, r.run("token", "create"))
	require.NoError(t, os.WriteFile(config, []byte(text), 0o600))

	r.holder = exec.Command("sh", "-c", `echo 0 > "$0/cgroup.procs" && exec unshare "$@"`, controlGroup(t, r.agent),
		"--mount", "--propagation", "private", "--pid", "--fork", "--kill-child", "--cgroup", "--uts", "--ipc",
		"sh", "-c", bootRoot, "sh", dir, debPath, config)
	r.holder.Env = append(os.Environ(), "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")
	r.holder.Stderr = os.Stderr
	r.holder.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := r.holder.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, r.holder.Start())
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("log of %s:\n%s", r.agent, tail(r.path("var/log/agent.log")))
		}
		_ = r.holder.Process.Kill()
		_ = r.holder.Wait()
	})
	line, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err, "the private root is not mounted")
	require.Equal(t, "ready\n", line)
	booted := time.Now().Add(patience / 2)
	for {
		if _, err := r.sh("systemctl is-active test.target"); err == nil {
			break
		}
		if time.Now().After(booted) {
			t.Skip("systemd does not boot in a namespace of this machine")
		}
		time.Sleep(100 * time.Millisecond)
	}
	r.eventually(r.agent+" is enrolled", func() bool {
		_, _, err := r.try("agents", "show", r.agent)
		return err == nil
	})
	return r
}

// TestAgentUpgradesItsOwnPackage rolls out the package that the agent came with. Its
// script has systemd restart the agent in the middle of the install.
func TestAgentUpgradesItsOwnPackage(t *testing.T) {
	t.Parallel()
	needTools(t, "systemctl", "dpkg-deb")
	bin, err := buildOnce()
	require.NoError(t, err)
	r := bootPrivateRoot(t, agentPackage(t, bin, "1.0"))
	before := r.must("systemctl show --property=MainPID redflag-agent.service")
	r.publish(agentPackage(t, bin, "2.0"), "redflag-package", "2.0", "--type", "deb")
	r.wantState("succeeded", r.rollOut("redflag-package", "2.0"))
	require.Equal(t, "2.0 install ok installed", r.dpkg("redflag"))
	after := r.must("systemctl show --property=MainPID redflag-agent.service")
	require.NotEqual(t, before, after, "the new version runs")
	require.False(t, strings.HasSuffix(after, "=0"), after)

	// A package whose agent does not poll.
	broken := filepath.Join(t.TempDir(), "redflag")
	require.NoError(t, os.WriteFile(broken, []byte("#!/bin/sh\necho broken >&2\nexit 1\n"), 0o755))
	r.publish(agentPackage(t, broken, "3.0"), "redflag-package", "3.0", "--type", "deb")
	refused := r.rollOut("redflag-package", "3.0")
	r.wantState("failed", refused)
	require.Contains(t, refused.Failure.Message, "does not poll")
	require.Equal(t, "2.0 install ok installed", r.dpkg("redflag"))

	if program, ok := i386Program(t); ok { // packages run programs of other architectures
		run := fmt.Sprintf("echo %s | base64 -d > /run/i386 && chmod +x /run/i386 && /run/i386", base64.StdEncoding.EncodeToString(program))
		r.publish(r.pack(deb{name: "foreign", version: "1.0", postinst: run}), "foreign", "1.0", "--type", "deb")
		r.wantState("succeeded", r.rollOut("foreign", "1.0"))
	}

	// A package whose script waits for the restart of the agent.
	r.publish(r.pack(deb{name: "waits", version: "1.0", postinst: "systemctl restart redflag-agent.service"}), "waits", "1.0", "--type", "deb")
	r.wantState("succeeded", r.rollOut("waits", "1.0"))
	require.Equal(t, "1.0 install ok installed", r.dpkg("waits"))
}

// i386Program returns a program for i386 that ends with success. ok is false if this machine
// cannot run it.
func i386Program(t *testing.T) (program []byte, ok bool) {
	t.Helper()
	const base, headers = 0x08048000, 52 + 32
	code := []byte{0xb8, 1, 0, 0, 0, 0x31, 0xdb, 0xcd, 0x80} // exit(0)
	size := uint32(headers + len(code))
	var b bytes.Buffer
	for _, part := range []any{
		elf.Header32{
			Ident: [elf.EI_NIDENT]byte{0x7f, 'E', 'L', 'F', byte(elf.ELFCLASS32), byte(elf.ELFDATA2LSB), byte(elf.EV_CURRENT)},
			Type:  uint16(elf.ET_EXEC), Machine: uint16(elf.EM_386), Version: uint32(elf.EV_CURRENT), Entry: base + headers,
			Phoff: 52, Ehsize: 52, Phentsize: 32, Phnum: 1,
		},
		elf.Prog32{Type: uint32(elf.PT_LOAD), Vaddr: base, Paddr: base, Filesz: size, Memsz: size, Flags: uint32(elf.PF_R | elf.PF_X), Align: 0x1000},
		code,
	} {
		require.NoError(t, binary.Write(&b, binary.LittleEndian, part))
	}
	path := filepath.Join(t.TempDir(), "i386")
	require.NoError(t, os.WriteFile(path, b.Bytes(), 0o755))
	return b.Bytes(), exec.Command(path).Run() == nil
}
