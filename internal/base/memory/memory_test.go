package memory_test

import (
	"fmt"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"redflag/internal/base/memory"
)

func TestSpareLeavesAReserveWithinEveryLimit(t *testing.T) {
	const slice, unit = "sys/fs/cgroup/system.slice/", "sys/fs/cgroup/system.slice/a.service/"
	mib := func(n int) string { return fmt.Sprintln(n << 20) }
	type files = map[string]string
	for name, tc := range map[string]struct {
		files files
		mib   int64
	}{
		"no limit":          {files{unit + "memory.max": "max\n"}, 1000 - 128},
		"below the reserve": {files{"proc/meminfo": "MemAvailable: 9000 kB\n"}, 0},
		"limit of the unit": {files{unit + "memory.max": mib(400), unit + "memory.current": mib(100)}, 300 - 32},
		"limit above it":    {files{unit + "memory.max": mib(400), slice + "memory.high": mib(200)}, 200 - 32},
		"full of cache": {files{
			unit + "memory.max": mib(400), unit + "memory.current": mib(400),
			unit + "memory.stat": "inactive_file " + mib(200) + "active_file " + mib(50),
		}, 250 - 32},
		"container with version 1": {files{
			"proc/self/cgroup": "5:cpu:/\n4:memory:/docker/abc\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": mib(300),
		}, 300 - 32},
	} {
		root := fstest.MapFS{
			"proc/meminfo":     {Data: []byte("MemTotal:        2097152 kB\nMemAvailable:    1024000 kB\n")},
			"proc/self/cgroup": {Data: []byte("0::/system.slice/a.service\n")},
		}
		for path, text := range tc.files {
			root[path] = &fstest.MapFile{Data: []byte(text)}
		}
		spare, known := memory.Spare(root)
		require.True(t, known, name)
		require.Equal(t, tc.mib<<20, spare, name)
	}
	_, known := memory.Spare(fstest.MapFS{})
	require.False(t, known)
}
