package harness

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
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

// ContextSwitches returns how often the kernel has switched away from a thread of the process, voluntarily or not.
func (p *Proc) ContextSwitches() (sum int64) {
	p.t.Helper()
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", p.Cmd.Process.Pid))
	require.NoError(p.t, err)
	require.NotEmpty(p.t, threads)
	for _, path := range threads {
		b, _ := os.ReadFile(path) // the thread may have ended
		for line := range strings.Lines(string(b)) {
			if _, count, ok := strings.Cut(line, "voluntary_ctxt_switches:"); ok {
				n, err := strconv.ParseInt(strings.TrimSpace(count), 10, 64)
				require.NoError(p.t, err)
				sum += n
			}
		}
	}
	return sum
}
