package contentstore

import "syscall"

// isLinked reports whether a file has more than one hard link.
func isLinked(path string) bool {
	var st syscall.Stat_t
	return syscall.Stat(path, &st) == nil && st.Nlink > 1
}
