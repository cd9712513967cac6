package harness

import (
	"context"
	"net/netip"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/testwait"
)

// Runner makes commands that run on a machine of a test network.
type Runner interface {
	Command(ctx context.Context, name string, args ...string) *exec.Cmd
}

// CommandOn returns a command for a machine of a test network, or for this machine if on is nil.
func CommandOn(ctx context.Context, on Runner, name string, args ...string) *exec.Cmd {
	if on == nil {
		return exec.CommandContext(ctx, name, args...)
	}
	return on.Command(ctx, name, args...)
}

// Log returns everything that a process has printed.
func (m *Mesh) Log(id string) string {
	m.T.Helper()
	b, err := os.ReadFile(m.Path(id + ".log"))
	require.NoError(m.T, err)
	return string(b)
}

// Proc is a running node or agent.
type Proc struct {
	ID      string
	Bin     string
	Args    []string
	Host    Runner
	Cmd     *exec.Cmd
	Done    chan struct{}              // closed when the process has ended
	Runtime struct{ Mesh, API string } // the addresses of a node

	t   *testing.T
	env []string
	log string
}

// nodeHost is a Runner whose lab requires that nodes connect to no machine.
type nodeHost interface{ RunsNode(port uint16) error }

// meshPort returns the port of the last --mesh-listen, or 0.
func meshPort(args []string) (port uint16) {
	for i, arg := range args[1:] {
		if addr, err := netip.ParseAddrPort(arg); err == nil && args[i] == "--mesh-listen" {
			port = addr.Port()
		}
	}
	return port
}

// Start runs redflag in the background until the test ends. Its output is the log of id.
func (m *Mesh) Start(id string, args ...string) *Proc {
	m.T.Helper()
	if host, inLab := m.Host.(nodeHost); inLab && args[0] == "node" {
		require.NoError(m.T, host.RunsNode(meshPort(args)))
	}
	p := &Proc{t: m.T, ID: id, Bin: m.Bin, Args: args, env: m.Env, Host: m.Host, log: m.Path(id + ".log")}
	p.Start()
	if m.lasts {
		onExit(p.Kill)
		return p
	}
	m.T.Cleanup(func() {
		p.Kill()
		if m.T.Failed() {
			m.T.Logf("log of %s:\n%s", id, Tail(p.log))
		}
	})
	return p
}

// Start starts the process again.
func (p *Proc) Start() {
	p.t.Helper()
	log, err := os.OpenFile(p.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	require.NoError(p.t, err)
	defer log.Close()
	cmd, done := CommandOn(context.Background(), p.Host, p.Bin, p.Args...), make(chan struct{})
	cmd.Env = append(cmd.Environ(), p.env...)
	cmd.Stdout, cmd.Stderr = log, log
	require.NoError(p.t, cmd.Start())
	go func() { _ = cmd.Wait(); close(done) }()
	p.Cmd, p.Done = cmd, done
}

// Kill ends the process as kill -9 does.
func (p *Proc) Kill() {
	_ = p.Cmd.Process.Kill()
	<-p.Done
}

// Stop ends the process as Ctrl-C does and returns its exit code.
func (p *Proc) Stop() int {
	p.t.Helper()
	require.NoError(p.t, p.Cmd.Process.Signal(os.Interrupt))
	select {
	case <-p.Done:
	case <-time.After(testwait.Patience):
		p.t.Errorf("%s does not stop on Ctrl-C", p.ID)
		p.Kill()
	}
	return p.Cmd.ProcessState.ExitCode()
}

// Tail returns the end of a file, or nothing if it cannot be read.
func Tail(path string) string {
	b, _ := os.ReadFile(path)
	if len(b) > 6000 {
		b = b[len(b)-6000:]
	}
	return string(b)
}
