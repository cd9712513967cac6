package harness

import (
	"fmt"
	"os"
	"os/exec"
	"strings"

	"github.com/stretchr/testify/require"
)

// DiskUse returns the disk space that the data directory of a process takes, in bytes. A file with several names counts once.
func (m *Mesh) DiskUse(id string) int64 {
	m.T.Helper()
	out, _ := exec.CommandContext(m.T.Context(), "du", "-sk", m.Path(id)).Output() // it fails if a file vanishes meanwhile, but still prints the sum
	var kib int64
	_, err := fmt.Sscan(string(out), &kib)
	require.NoError(m.T, err)
	return kib << 10
}

// Written returns how many bytes the process has written to disks.
func (p *Proc) Written() (bytes int64) {
	p.t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", p.Cmd.Process.Pid))
	require.NoError(p.t, err)
	_, rest, _ := strings.Cut(string(b), "\nwrite_bytes:")
	_, err = fmt.Sscan(rest, &bytes)
	require.NoError(p.t, err)
	return bytes
}
