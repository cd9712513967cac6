package qemutest

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/netlab"
)

// Patience bounds what a machine does in one step. An emulated processor is ten times as slow as a real one.
const Patience = 20 * time.Minute

// Machine is a virtual machine, which may be off.
type Machine struct {
	IP string

	t           *testing.T
	name, image string
	dir         string       // has the disk and the output of the console
	host        *netlab.Host // has given its cable and its address to the machine
	admin       *netlab.Host // runs ssh

	qemu     *exec.Cmd // nil while the machine is off
	keyboard io.Writer
	seen     int // bytes of the console that AwaitConsole has passed
}

// New returns a machine that is off, with a copy of the disk in the folder image. The machine stops with
// the test, even if the test is killed.
func New(t *testing.T, image, name string, network *netlab.Switch) *Machine {
	t.Helper()
	host, err := network.Host(netlab.Link{})
	require.NoError(t, err)
	admin, err := network.Host(netlab.Link{})
	require.NoError(t, err)
	m := &Machine{IP: host.IP, t: t, name: name, image: image, dir: t.TempDir(), host: host, admin: admin}
	out, err := host.Command(t.Context(), "sh", "-ec", `qemu-img create -f qcow2 -F raw -b "$0/disk.raw" "$1/disk"
		ip address flush dev eth0
		ip link add cable up type bridge
		ip tuntap add tap0 mode tap
		for end in eth0 tap0; do ip link set $end master cable up; done`, image, m.dir).CombinedOutput()
	require.NoError(t, err, "%s", out)
	t.Cleanup(func() {
		if t.Failed() {
			m.logState()
		}
		m.CutPower()
	})
	return m
}

// PowerOn starts the machine, and does not wait for it.
func (m *Machine) PowerOn() {
	m.t.Helper()
	console, err := os.Create(filepath.Join(m.dir, "console"))
	require.NoError(m.t, err)
	defer console.Close()
	id := sha256.Sum256([]byte(m.name))
	mac := append(net.HardwareAddr{0x52}, id[:5]...)
	// With cache=unsafe a power cut loses the machine's caches, but nothing that it has sent to its disk.
	qemu := m.host.Command(context.WithoutCancel(m.t.Context()), program, append(options(accelerator(m.image)),
		"-smbios", fmt.Sprintf("type=1,serial=%s %s/16", m.name, m.IP),
		"-drive", "file=disk,if=virtio,cache=unsafe",
		"-netdev", "tap,id=lan,ifname=tap0,script=no,downscript=no", "-device", "virtio-net-pci,netdev=lan,romfile=,mac="+mac.String())...)
	qemu.Dir, qemu.Stdout, qemu.Stderr = m.dir, console, os.Stderr
	qemu.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	m.keyboard, err = qemu.StdinPipe()
	require.NoError(m.t, err)
	require.NoError(m.t, qemu.Start())
	m.qemu, m.seen = qemu, 0
}

// CutPower stops the machine without a warning.
func (m *Machine) CutPower() {
	if m.qemu != nil {
		_, _ = m.qemu.Process.Kill(), m.qemu.Wait()
		m.qemu = nil
	}
}

// ChoosePreviousKernel waits for the menu of GRUB, and boots its second entry.
func (m *Machine) ChoosePreviousKernel() {
	m.t.Helper()
	const down = "v"
	m.Answer("will be executed automatically", down)
}

// Answer waits until the console shows a question, and types a line.
func (m *Machine) Answer(question, line string) {
	m.t.Helper()
	m.AwaitConsole(question)
	_, err := io.WriteString(m.keyboard, line+"\r")
	require.NoError(m.t, err)
}

// AwaitConsole waits until the console shows a text, after the text that was awaited last.
func (m *Machine) AwaitConsole(text string) {
	m.t.Helper()
	m.await("show "+text, func() bool {
		before, _, found := strings.Cut(m.console()[m.seen:], text)
		if found {
			m.seen += len(before) + len(text)
		}
		return found
	})
}

// SkipConsole makes AwaitConsole ignore what the console has shown so far.
func (m *Machine) SkipConsole() { m.seen = len(m.console()) }

// Boots counts the kernels that GRUB's generated menu has begun to load since PowerOn.
func (m *Machine) Boots() int { return strings.Count(m.console(), "Loading Linux ") }

// AwaitSSH waits until Command works.
func (m *Machine) AwaitSSH() {
	m.t.Helper()
	m.await("answer", func() bool { return m.Command(m.t.Context(), "true").Run() == nil })
}

// Command returns a command that runs on the machine as root. No shell interprets the arguments.
func (m *Machine) Command(ctx context.Context, name string, args ...string) *exec.Cmd {
	argv := []string{
		"-F", "none", "-i", filepath.Join(m.image, "ssh-key"), "-oBatchMode=yes", "-oStrictHostKeyChecking=no",
		"-oUserKnownHostsFile=/dev/null", "-oLogLevel=ERROR", "-oConnectTimeout=30", "-oServerAliveInterval=20",
		"-oKexAlgorithms=curve25519-sha256", // the default takes seconds to emulate
		"root@" + m.IP, name,
	}
	for _, arg := range args {
		argv = append(argv, "'"+strings.ReplaceAll(arg, "'", `'\''`)+"'")
	}
	return m.admin.Command(ctx, "ssh", argv...)
}

func (m *Machine) await(what string, done func() bool) {
	m.t.Helper()
	for start := time.Now(); !done(); time.Sleep(500 * time.Millisecond) {
		require.Less(m.t, time.Since(start), Patience, "%s does not %s", m.name, what)
	}
}

func (m *Machine) console() string {
	text, _ := os.ReadFile(filepath.Join(m.dir, "console")) // it is missing before the first start
	return string(text)
}

func (m *Machine) logState() {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(m.t.Context()), time.Minute)
	defer cancel()
	journal, _ := m.Command(ctx, "journalctl", "--lines", "100", "--unit", "redflag-*").CombinedOutput()
	console := m.console()
	m.t.Logf("console of %s:\n%s\nits journal:\n%s", m.name, console[max(0, len(console)-2000):], journal)
}
