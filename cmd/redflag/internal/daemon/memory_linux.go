package daemon

import (
	"fmt"
	"os"
	"reflect"
	"strings"

	"golang.org/x/sys/unix"
)

// avoidHugePages turns transparent huge pages off for this process. To make them, the kernel fills in memory that
// the runtime has returned, and the runtime does not return that again. restore undoes the change.
func avoidHugePages() (restore func()) {
	before, err := unix.PrctlRetInt(unix.PR_GET_THP_DISABLE, 0, 0, 0, 0)
	if err != nil || before != 0 {
		return func() {}
	}
	_ = unix.Prctl(unix.PR_SET_THP_DISABLE, 1, 0, 0, 0) // a refusal only costs memory
	return func() { _ = unix.Prctl(unix.PR_SET_THP_DISABLE, 0, 0, 0, 0) }
}

// hugePage is the usual size of a transparent huge page, in bytes.
const hugePage = 2 << 20

// inBSS has no other use than its address.
var inBSS byte

// splitStaticHugePages takes huge pages out of the BSS, which GODEBUG=disablethp does not cover. The BSS has 32 MiB
// that only Go's FIPS mode uses, so a huge page there is nearly empty. Unlike avoidHugePages, this does not pass to
// the programs that the process starts. Neither advice changes any content, and a refusal only costs memory.
func splitStaticHugePages() {
	start, end := mappingAt(reflect.ValueOf(&inBSS).Pointer())
	_, _, _ = unix.Syscall(unix.SYS_MADVISE, start, end-start, unix.MADV_NOHUGEPAGE)
	for at := start; at < end; at += hugePage {
		// This advice for a part of a huge page splits it. Since Linux 6.12, that frees the parts with only zeros.
		_, _, _ = unix.Syscall(unix.SYS_MADVISE, at, 1, unix.MADV_COLD)
	}
}

// mappingAt returns the bounds of the memory mapping that contains an address, or zeros if they are not known.
func mappingAt(address uintptr) (start, end uintptr) {
	mappings, _ := os.ReadFile("/proc/self/maps")
	for line := range strings.Lines(string(mappings)) {
		if _, err := fmt.Sscanf(line, "%x-%x", &start, &end); err == nil && start <= address && address < end {
			return start, end
		}
	}
	return 0, 0
}
