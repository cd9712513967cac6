//go:build linux

package scale

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// limit is a file of a control group, and its value.
type limit struct{ file, value string }

// limitMemory limits a process to a number of bytes, with the kernel's cache of the files that it uses from now on.
func limitMemory(t *testing.T, pid, bytes int) {
	t.Helper()
	value := fmt.Sprint(bytes)
	enterGroup(t, pid, "memory", []limit{{"memory.limit_in_bytes", value}}, []limit{{"memory.max", value}})
}

// enterGroup moves a process into a new control group until the test ends. The group has the limits for the version of
// control groups that the machine uses.
func enterGroup(t *testing.T, pid int, controller string, version1, version2 []limit) {
	t.Helper()
	root, limits := "/sys/fs/cgroup/"+controller, version1
	if _, err := os.Stat(root); err != nil {
		root, limits = "/sys/fs/cgroup", version2
	}
	group, err := os.MkdirTemp(root, "redflag") //nolint:usetesting // its place makes it a control group
	require.NoError(t, err)
	t.Cleanup(func() {
		_ = os.WriteFile(root+"/cgroup.procs", fmt.Append(nil, pid), 0) // it may have ended
		require.NoError(t, os.Remove(group))
	})
	for _, l := range append(limits, limit{"cgroup.procs", fmt.Sprint(pid)}) {
		require.NoError(t, os.WriteFile(group+"/"+l.file, []byte(l.value), 0))
	}
}
