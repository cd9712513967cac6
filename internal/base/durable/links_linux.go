package durable

import "syscall"

// CanLink is true where RedFlag uses hard links to store a file only once.
const CanLink = true

// IsLinked reports whether a file has more than one hard link.
func IsLinked(path string) bool {
	var st syscall.Stat_t
	return syscall.Stat(path, &st) == nil && st.Nlink > 1
}
