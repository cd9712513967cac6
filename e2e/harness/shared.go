//go:build linux

package harness

import (
	"context"
	"os/exec"
	"sync"
	"syscall"
	"testing"
)

// shared is the node of all private roots. Main stops it.
var shared struct {
	sync.Mutex
	mesh *Mesh
	// signing makes publications wait for each other: they use one directory of keys.
	signing sync.Mutex
}

// SharedNode returns the mesh of the shared node, for the test t.
func SharedNode(t *testing.T) *Mesh {
	t.Helper()
	shared.Lock()
	defer shared.Unlock()
	if shared.mesh == nil {
		m := &Mesh{T: t, Bin: Binary(t), Dir: lastingDir(t), lasts: true, Host: mortal{}}
		m.Found()
		shared.mesh = m
	}
	m := *shared.mesh
	m.T = t
	return &m
}

// mortal starts processes that end with the test binary, however that ends.
type mortal struct{}

// Command implements Runner.
func (mortal) Command(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}
