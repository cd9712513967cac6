package execute

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/testwait"
)

// kernel is a machine with a boot ID and a reboot command that logs its calls.
type kernel struct {
	*machine
	bootID, asked string
}

func newKernel(t *testing.T) *kernel {
	t.Helper()
	k := &kernel{machine: newMachine(t)}
	k.bootID, k.asked = filepath.Join(k.dir, "boot_id"), filepath.Join(k.dir, "asked")
	k.comesUp("one")
	return k
}

// comesUp starts the agent after a boot with this ID.
func (k *kernel) comesUp(boot string) {
	k.t.Helper()
	require.NoError(k.t, os.WriteFile(k.bootID, []byte(boot), 0o600))
	k.boot()
	k.allowReboot = true
	k.engine.Host.BootIDFile = k.bootID
	k.engine.Host.RebootCommand = []string{"/bin/sh", "-c", "echo >> " + k.asked}
}

func (k *kernel) timesAsked() int {
	b, _ := os.ReadFile(k.asked)
	return bytes.Count(b, []byte("\n"))
}

// goDown runs the agent until it has called the reboot command, and stops it.
func (k *kernel) goDown() {
	k.t.Helper()
	ctx, cancel := context.WithCancel(k.t.Context())
	ended := make(chan error)
	go func() { ended <- k.Run(ctx) }()
	require.Eventually(k.t, func() bool { return k.timesAsked() == 1 }, testwait.Patience, 5*time.Millisecond)
	cancel()
	require.NoError(k.t, <-ended)
}

// A reboot succeeds once the agent runs with a new boot ID. The reboot command runs once.
func TestReboot(t *testing.T) {
	k := newKernel(t)
	k.order(api.KindReboot, "")
	k.goDown()
	reports := outbox(t, k.journal)
	require.Equal(t, api.StateRunning, reports[len(reports)-1].State, "nobody knows yet how it ends")
	k.comesUp("two")
	require.Equal(t, api.StateSucceeded, k.work().State)
	require.Equal(t, 1, k.timesAsked())
}

// An agent that starts again in the same boot does not repeat the reboot command.
func TestRebootThatDoesNotCome(t *testing.T) {
	k := newKernel(t)
	k.order(api.KindReboot, "")
	k.goDown()
	k.comesUp("one")
	k.engine.Host.DownWithin = time.Millisecond
	r := k.work()
	require.Equal(t, api.StateFailed, r.State)
	require.Contains(t, r.Failure.Message, "did not shut down")
	require.Equal(t, 1, k.timesAsked())
}

func TestRebootIsRefused(t *testing.T) {
	for reason, spoil := range map[string]func(*kernel){
		"--allow-reboot":        func(k *kernel) { k.allowReboot = false },
		"boot ID":               func(k *kernel) { k.engine.Host.BootIDFile = filepath.Join(k.dir, "none") },
		"reboot command failed": func(k *kernel) { k.engine.Host.RebootCommand = []string{"/bin/false"} },
	} {
		k := newKernel(t)
		spoil(k)
		k.order(api.KindReboot, "")
		r := k.work()
		require.Equal(t, api.StateFailed, r.State)
		require.Contains(t, r.Failure.Message, reason)
		require.Zero(t, k.timesAsked())
	}
}
