//go:build !linux

package contentstore

// isLinked reports false: only apt asks for links.
func isLinked(string) bool { return false }
