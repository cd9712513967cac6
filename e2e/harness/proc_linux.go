package harness

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"

	"github.com/stretchr/testify/require"
)

// OwnMemory returns the resident memory of the process in bytes, without the pages of its binary.
func (p *Proc) OwnMemory() int64 {
	p.t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Cmd.Process.Pid))
	require.NoError(p.t, err)
	_, rest, _ := strings.Cut(string(b), "RssAnon:")
	var kib int64
	_, err = fmt.Sscan(rest, &kib)
	require.NoError(p.t, err)
	return kib << 10
}

// Pause freezes the process, like a machine that sleeps.
func (p *Proc) Pause() (resume func() error, err error) {
	process := p.Cmd.Process
	return func() error {
		if err := process.Signal(syscall.SIGCONT); !errors.Is(err, os.ErrProcessDone) {
			return err
		}
		return nil
	}, process.Signal(syscall.SIGSTOP)
}
