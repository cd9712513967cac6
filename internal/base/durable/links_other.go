//go:build !linux

package contentstore

// isLinked always reports false on this system, because only apt on Linux uses hard links into the store.
func isLinked(string) bool { return false }
