//go:build unix

package slots

import (
	"os"
	"syscall"
)

// isOwnSocket reports whether path is a socket of root or of this user.
func isOwnSocket(path string) bool {
	var st syscall.Stat_t
	return syscall.Lstat(path, &st) == nil && st.Mode&syscall.S_IFMT == syscall.S_IFSOCK && (st.Uid == 0 || int(st.Uid) == os.Geteuid())
}
