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
// the programs that the process starts. No content changes, and if the kernel refuses, that only costs memory.
func splitStaticHugePages() {
	address := reflect.ValueOf(&inBSS).Pointer()
	for _, m := range writableMappings() {
		if m.start <= address && address < m.end {
			_, _, _ = unix.Syscall(unix.SYS_MADVISE, m.start, m.end-m.start, unix.MADV_NOHUGEPAGE)
			m.split()
		}
	}
}

// splitHugePages splits all huge pages of this process, so that Linux 6.12 and later free their unused parts.
func splitHugePages() {
	for _, m := range writableMappings() {
		m.split()
	}
}

// mapping is a range of this process's addresses.
type mapping struct{ start, end uintptr }

// split turns huge pages into small ones. Since Linux 6.12, that frees the parts with only zeros.
func (m mapping) split() {
	// An address could overflow: the stack of a 32-bit process may end just below 4 GiB.
	for offset := uintptr(0); offset < m.end-m.start; offset += hugePage {
		// This advice for a part of a huge page splits it.
		_, _, _ = unix.Syscall(unix.SYS_MADVISE, m.start+offset, 1, unix.MADV_COLD)
	}
}

// writableMappings returns the private, writable mappings of this process, or nothing if /proc cannot be read.
func writableMappings() (all []mapping) {
	text, _ := os.ReadFile("/proc/self/maps")
	for line := range strings.Lines(string(text)) {
		var m mapping
		if _, err := fmt.Sscanf(line, "%x-%x rw-p", &m.start, &m.end); err == nil {
			all = append(all, m)
		}
	}
	return all
}
