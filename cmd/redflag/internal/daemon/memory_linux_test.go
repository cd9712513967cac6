package daemon

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestSplitReturnsTheEmptyPartsOfHugePages(t *testing.T) {
	if _, err := os.Stat("/sys/kernel/mm/transparent_hugepage/shrink_underused"); err != nil {
		t.Skip("needs Linux 6.12")
	}
	const pages = 16
	memory, err := unix.Mmap(-1, 0, pages*hugePage, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, unix.Munmap(memory)) })
	require.NoError(t, unix.Madvise(memory, unix.MADV_HUGEPAGE))

	empty := ownMemory(t)
	for page := range pages {
		memory[page*hugePage] = 1
	}
	filled := ownMemory(t)
	if filled-empty < len(memory)/2 {
		t.Skip("the kernel has handed out too few huge pages")
	}

	splitHugePages()
	require.Less(t, ownMemory(t), (empty+filled)/2)
	for page := range pages {
		require.EqualValues(t, 1, memory[page*hugePage])
	}
}

// If an address overflows, this test never ends.
func TestSplitEndsAtTheTopOfTheAddresses(*testing.T) {
	top := ^uintptr(0xffff)
	mapping{start: top - 1<<17, end: top}.split()
}

// ownMemory returns the resident memory of this process in bytes, without the pages of files.
func ownMemory(t *testing.T) int {
	t.Helper()
	status, err := os.ReadFile("/proc/self/status")
	require.NoError(t, err)
	_, rest, _ := strings.Cut(string(status), "RssAnon:")
	var kib int
	_, err = fmt.Sscan(rest, &kib)
	require.NoError(t, err)
	return kib << 10
}
